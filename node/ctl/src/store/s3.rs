//! The calls of the S3 API that backups need.
//!
//! The only address that is ever contacted is that of `AWS_ENDPOINT_URL`. It has no default, the
//! bucket is part of the path, and neither redirects nor proxies are followed.

use std::io::{Read, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use node_recover::{At as _, Meter, RecoveryError, Result, refuse};
use node_tls::TlsOptions;
use quick_xml::escape::{escape, unescape};
use quick_xml::events::Event;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::task::{JoinSet, block_in_place};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{CertificateError, Error as TlsError};

use super::signing::{Signer, encode, variable};

/// Size of one part of an upload. S3 allows 10,000 parts of at least 5 MiB.
const PART_BYTES: usize = 8 << 20;

/// Time limit for a request with one part, and for each piece of a download.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Time that a call may still take after the meter was stopped.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// An open connection, and the task that serves it.
type Connection = (SendRequest<Full<Bytes>>, JoinSet<hyper::Result<()>>);

/// The objects of a bucket that begin with a prefix.
pub(super) struct Bucket {
    endpoint: Uri,
    name: String,
    /// Empty, or with a final `/`.
    prefix: String,
    connection: Mutex<Option<Connection>>,
    meter: Meter,
}

impl Bucket {
    pub(super) fn new(address: &str, meter: &Meter) -> Result<Self> {
        let mut parts = address.strip_prefix("s3://").unwrap_or_default().split('/');
        let Some(name) = parts.next().filter(|name| !name.is_empty()) else {
            refuse!("a store is written as s3://BUCKET/PREFIX, and its URL is in AWS_ENDPOINT_URL");
        };
        let prefix = parts.filter(|part| !part.is_empty()).map(|part| format!("{part}/")).collect();
        let endpoint = variable("AWS_ENDPOINT_URL_S3").or_else(|| variable("AWS_ENDPOINT_URL"));
        let endpoint = endpoint.filter(|url| !url.contains('@')).and_then(|url| url.parse().ok());
        let Some(endpoint) =
            endpoint.filter(|it: &Uri| matches!(it.scheme_str(), Some("http" | "https")))
        else {
            refuse!(
                "set AWS_ENDPOINT_URL to the URL of the store, as https://HOST or http://HOST:PORT"
            );
        };
        Signer::find()?;
        let (name, meter) = (name.to_owned(), meter.clone());
        Ok(Self { endpoint, name, prefix, connection: Mutex::default(), meter })
    }

    pub(super) fn list(&self) -> Result<Vec<String>> {
        let (mut names, mut next) = (Vec::new(), String::new());
        loop {
            let query = format!("{next}list-type=2&prefix={}", encode(&self.prefix));
            let page = self.text(self.call("GET", None, &query, Bytes::new())?)?;
            if !page.contains("<ListBucketResult") {
                refuse!("{} does not answer as an S3 store; check AWS_ENDPOINT_URL", self.endpoint);
            }
            let keys = elements(&page, "Key");
            names.extend(
                keys.iter().filter_map(|it| Some(it.strip_prefix(&self.prefix)?.to_owned())),
            );
            match elements(&page, "NextContinuationToken").pop().filter(|it| !it.is_empty()) {
                Some(token) => next = format!("continuation-token={}&", encode(&token)),
                None => return Ok(names),
            }
            self.meter.add(0).at("the list")?;
        }
    }

    /// Downloads an object. Returns false if it does not exist.
    pub(super) fn get(&self, name: &str, out: &mut dyn Write) -> Result<bool> {
        let mut response = self.call("GET", Some(name), "", Bytes::new())?;
        if !response.status().is_success() {
            let is_missing = response.status() == 404;
            return self
                .text(response)
                .map(|_| false)
                .or_else(|it| if is_missing { Ok(false) } else { Err(it) });
        }
        let bytes = hyper::body::Body::size_hint(response.body()).lower();
        let is_large = bytes > PART_BYTES as u64;
        if is_large {
            self.meter.begin(format!("downloading {name}"), bytes);
        }
        while let Some(frame) = self.wait(response.frame())? {
            let data = frame.at(&self.endpoint)?.into_data().unwrap_or_default();
            self.meter.add(if is_large { data.len() as u64 } else { 0 }).at("the download")?;
            out.write_all(&data).at("its copy in $TMPDIR")?;
        }
        Ok(true)
    }

    pub(super) fn put(&self, name: &str, content: &mut dyn Read) -> Result<()> {
        let call = |method, query: &str, body| self.call(method, Some(name), query, body);
        let mut next_part = || {
            let mut part = Vec::new();
            content.take(PART_BYTES as u64).read_to_end(&mut part).at("the local file")?;
            Ok::<_, RecoveryError>(Bytes::from(part))
        };
        let mut part = next_part()?;
        if part.len() < PART_BYTES {
            return self.text(call("PUT", "", part)?).map(drop);
        }
        let begun = self.text(call("POST", "uploads=", Bytes::new())?)?;
        let upload = format!("uploadId={}", encode(&elements(&begun, "UploadId").concat()));
        let mut send_parts = || {
            let mut parts = Vec::new();
            while !part.is_empty() {
                let number = parts.len() + 1;
                let response = call("PUT", &format!("partNumber={number}&{upload}"), part.clone())?;
                let tag = response.headers().get("etag").and_then(|tag| tag.to_str().ok());
                let tag = escape(tag.unwrap_or_default());
                parts.push(format!(
                    "<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>"
                ));
                self.text(response)?;
                part = next_part()?;
            }
            let list =
                format!("<CompleteMultipartUpload>{}</CompleteMultipartUpload>", parts.concat());
            self.text(call("POST", &upload, list.into())?).map(drop)
        };
        // If the store is down, its own rules must remove the parts.
        send_parts().inspect_err(|_| drop(call("DELETE", &upload, Bytes::new())))
    }

    pub(super) fn delete(&self, name: &str) -> Result<()> {
        let response = self.call("DELETE", Some(name), "", Bytes::new())?;
        if response.status() == 404 { Ok(()) } else { self.text(response).map(drop) }
    }

    /// Returns the text of a successful response.
    fn text(&self, response: Response<Incoming>) -> Result<String> {
        let status = response.status();
        let body = self.wait(Limited::new(response.into_body(), PART_BYTES).collect())?;
        let body = body.map_err(std::io::Error::other).at(&self.endpoint)?.to_bytes();
        let text = String::from_utf8_lossy(&body).into_owned();
        // The end of an upload can fail after its status was sent.
        if status.is_success() && !text.contains("<Error>") {
            return Ok(text);
        }
        let reason = [elements(&text, "Code"), elements(&text, "Message")].concat().join(": ");
        let advice = match status.as_u16() {
            300..400 => "; redirects are not followed, so check AWS_ENDPOINT_URL",
            400..404 => "; check the credentials, AWS_REGION and this machine's clock",
            404 => "; check that the bucket exists",
            _ => "",
        };
        refuse!("{} answers {status} {reason:?}{advice}", self.endpoint)
    }

    fn call(
        &self,
        method: &str,
        name: Option<&str>,
        query: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>> {
        let object = name.map(|name| format!("/{}{name}", self.prefix)).unwrap_or_default();
        let segments: Vec<_> = format!("{}{object}", self.name).split('/').map(encode).collect();
        let path = format!("{}/{}", self.endpoint.path().trim_end_matches('/'), segments.join("/"));
        let host = self.endpoint.authority().map_or("", |authority| authority.as_str());
        // The credentials are read for each call, so that their file can be replaced.
        let headers =
            Signer::find()?.headers([method, host, &path, query], &body, Timestamp::now());
        let request = Request::builder().method(method).header("content-length", body.len());
        let request =
            headers.into_iter().fold(request, |request, (name, it)| request.header(name, it));
        let request = request.uri(format!("{path}?{query}").trim_end_matches('?'));
        self.wait(self.send(request.body(Full::new(body)).at("the credentials")?))?
            .at(&self.endpoint)
    }

    async fn send(&self, request: Request<Full<Bytes>>) -> Result<Response<Incoming>> {
        let mut kept = self.connection.lock().await;
        // The store may have closed an idle connection. Every call can be repeated.
        if let Some((sender, _)) = &mut *kept
            && sender.ready().await.is_ok()
            && let Ok(response) = sender.send_request(request.clone()).await
        {
            return Ok(response);
        }
        let (sender, _) = kept.insert(Box::pin(self.connect()).await?);
        sender.send_request(request).await.at("no answer")
    }

    async fn connect(&self) -> Result<Connection> {
        async fn serve(
            stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        ) -> Result<Connection> {
            let (sender, connection) = handshake(TokioIo::new(stream)).await.at("HTTP")?;
            Ok((sender, JoinSet::from_iter([connection])))
        }
        let is_tls = self.endpoint.scheme_str() == Some("https");
        let host = self.endpoint.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = self.endpoint.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        let stream = TcpStream::connect((host, port)).await.at("no connection")?;
        stream.set_nodelay(true).at("no connection")?;
        if !is_tls {
            return serve(stream).await;
        }
        let options = TlsOptions {
            cacert: variable("AWS_CA_BUNDLE").map(Into::into),
            ..TlsOptions::default()
        };
        let tls = TlsConnector::from(Arc::new(options.client_config().at("AWS_CA_BUNDLE")?));
        let stream = tls.connect(host.to_owned().try_into().at(host)?, stream).await;
        // rustls prints the reason of our own verifier only in its debug form.
        let stream =
            stream.map_err(|error| match error.get_ref().and_then(|it| it.downcast_ref()) {
                Some(TlsError::InvalidCertificate(CertificateError::Other(why))) => {
                    RecoveryError(why.to_string())
                }
                _ => RecoveryError(error.to_string()),
            });
        serve(stream.at("TLS has failed (AWS_CA_BUNDLE can name the store's CA)")?).await
    }

    /// Blocks until a future is ready.
    fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        let (mut future, runtime) = (Box::pin(future), tokio::runtime::Handle::current());
        for _ in 0..TIMEOUT.as_secs() / STOP_TIMEOUT.as_secs() {
            match block_in_place(|| {
                runtime.block_on(tokio::time::timeout(STOP_TIMEOUT, &mut future))
            }) {
                Ok(done) => return Ok(done),
                Err(_) => self.meter.add(0).at(&self.endpoint)?,
            }
        }
        refuse!("{} has not answered for {} s", self.endpoint, TIMEOUT.as_secs())
    }
}

/// Returns the text of each XML element with this name.
fn elements(xml: &str, name: &str) -> Vec<String> {
    let (mut reader, mut found) = (quick_xml::Reader::from_str(xml), Vec::new());
    loop {
        match reader.read_event() {
            Ok(Event::Start(start)) if start.local_name().as_ref() == name.as_bytes() => {
                let span = reader.read_to_end(start.name()).ok();
                let text = span.and_then(|span| xml.get(span.start as usize..span.end as usize));
                found.extend(text.and_then(|text| Some(unescape(text).ok()?.into_owned())));
            }
            Ok(Event::Eof) | Err(_) => return found,
            Ok(_) => {}
        }
    }
}
