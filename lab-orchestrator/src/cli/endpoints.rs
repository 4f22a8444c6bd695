//! Reads the endpoints of a running cluster from the command line.

use anyhow::{Context, Result};
use http::Uri;
use node_tls::TlsOptions;

/// Reads endpoints that are separated by commas or blanks, with or without a scheme. An endpoint
/// that is given twice counts once.
///
/// # Errors
/// There is no endpoint, or one does not have the form `http://host:port`.
pub(super) fn endpoints(texts: &[String], tls: &TlsOptions) -> Result<Vec<Uri>> {
    let separator = |letter: char| letter == ',' || letter.is_whitespace();
    let mut found = Vec::new();
    for text in texts.iter().flat_map(|text| text.split(separator)).filter(|text| !text.is_empty())
    {
        let endpoint = endpoint(text, tls)?;
        if !found.contains(&endpoint) {
            found.push(endpoint);
        }
    }
    anyhow::ensure!(!found.is_empty(), "read the endpoints: none has the form http://host:port");
    Ok(found)
}

/// Reads one endpoint.
fn endpoint(text: &str, tls: &TlsOptions) -> Result<Uri> {
    let text = text.trim_end_matches('/');
    // This message must not repeat the endpoint, which may have a password.
    anyhow::ensure!(!text.contains('@'), "read an endpoint with `@`: give the user with --user");
    let full = tls.url(text);
    anyhow::ensure!(
        full.starts_with("http://") || full.starts_with("https://"),
        "connect to {text}: give an endpoint with http:// or https://"
    );
    let uri: Uri = full.parse().with_context(|| format!("read `{text}` as an endpoint"))?;
    anyhow::ensure!(
        uri.host().is_some() && uri.port_u16().is_some(),
        "read `{text}` as an endpoint: it has the form http://host:port"
    );
    Ok(uri)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_may_be_separated_in_several_ways_and_need_no_scheme() {
        for (texts, expected) in [
            (&["127.0.0.1:2379"][..], &["http://127.0.0.1:2379/"][..]),
            (&["http://a:1/,b:2", "c:3"], &["http://a:1/", "http://b:2/", "http://c:3/"]),
            (&[" a:1, http://b:2 ,"], &["http://a:1/", "http://b:2/"]),
            (&["a:1 b:2,", "a:1/"], &["http://a:1/", "http://b:2/"]),
            (&["http://[::1]:1"], &["http://[::1]:1/"]),
            (&["HTTP://a:1,a:1"], &["http://a:1/"]),
            (&["HTTPS://a:1"], &["https://a:1/"]),
        ] {
            let texts: Vec<String> = texts.iter().map(ToString::to_string).collect();
            let read = endpoints(&texts, &TlsOptions::default())
                .unwrap_or_else(|error| panic!("{texts:?}: {error:#}"));
            let read: Vec<_> = read.iter().map(Uri::to_string).collect();
            assert_eq!(read, expected, "{texts:?}");
        }
        for (text, expected_text) in [
            ("https://root:secret@a:1", "--user"),
            ("a", "http://host:port"),
            ("a:1,b", "`b`"),
            ("unix:///x", "unix"),
            (" , ", "none"),
        ] {
            let error = endpoints(&[text.to_owned()], &TlsOptions::default()).expect_err(text);
            assert!(format!("{error:#}").contains(expected_text), "{error:#}");
        }
    }
}
