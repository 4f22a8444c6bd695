//! Checks that the lab refuses a page of another origin, a socket without a token, and a rebound
//! DNS name: an attacker's host name that suddenly resolves to 127.0.0.1.
//!
//! The attacker's page is served from another port of the same machine. This is another origin but
//! the same *site*, so the browser sends the lab's cookie in spite of `SameSite`. The test
//! therefore shows that the lab itself checks the Origin and the token.
//!
//! Error texts complete the sentence "failed to …".

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::browser::Appearance;
use crate::environment::Environment;
use crate::lab_page::LabPage;

/// The time limit for the answer to a raw request.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Everything that a page of another origin can try: reads, writes with and without a preflight
/// request, sockets, frames.
const ATTACK: &str = r#"(async lab => {
  const found = {};
  const attempt = async (name, what) => {
    try { found[name] = String(await what()); } catch (error) { found[name] = 'blocked'; }
  };
  const crash = member => JSON.stringify({ Crash: { member } });
  for (const path of ['/api/state', '/api/events', '/api/events?after=0', '/']) {
    await attempt('read ' + path, async () => (await fetch(lab + path, { credentials: 'include' })).text());
  }
  for (const type of ['text/plain', 'application/x-www-form-urlencoded']) {
    await attempt('write as ' + type, async () => (await fetch(lab + '/api/command', {
      method: 'POST', mode: 'no-cors', credentials: 'include', headers: { 'Content-Type': type }, body: crash(1),
    })).type);
  }
  await attempt('write as json', async () => (await fetch(lab + '/api/command', {
    method: 'POST', credentials: 'include', headers: { 'Content-Type': 'application/json' }, body: crash(1),
  })).status);
  await attempt('form', () => new Promise(done => {
    const frame = document.createElement('iframe');
    frame.name = 'sink';
    const form = document.createElement('form');
    Object.assign(form, { method: 'POST', action: lab + '/api/command', target: 'sink', enctype: 'text/plain' });
    const field = document.createElement('input');
    Object.assign(field, { name: '{"Crash":{"member":1},"x":"', value: '"}' });
    form.append(field);
    document.body.append(frame, form);
    form.submit();
    setTimeout(() => done('sent'), 500);
  }));
  await attempt('socket', () => new Promise((done, failed) => {
    const socket = new WebSocket(lab.replace('http', 'ws') + '/api/socket');
    socket.binaryType = 'arraybuffer';
    socket.onmessage = event => done('read ' + event.data.byteLength + ' bytes');
    socket.onerror = () => failed(new Error('refused'));
    socket.onclose = () => failed(new Error('closed'));
    setTimeout(() => done('open and silent'), 2000);
  }));
  await attempt('embed', () => new Promise((done, failed) => {
    const frame = document.createElement('iframe');
    frame.src = lab + '/';
    frame.onload = () => { try { done(frame.contentDocument ? 'read' : 'opaque'); } catch { done('opaque'); } };
    document.body.append(frame);
    setTimeout(() => failed(new Error('not loaded')), 2000);
  }));
  return found;
})"#;

/// Attacks the lab from a second origin in the same browser, then with raw requests that no browser
/// would send.
pub(super) async fn security(environment: &Environment) -> Result<()> {
    let mut lab_page = LabPage::open(environment, &[]).await?;
    second_origin(&mut lab_page).await?;
    rebound_names(&lab_page).await?;
    wrong_credentials(&lab_page).await?;
    for member in ["m1", "m2", "m3"] {
        lab_page
            .wait_for_process(member, "up")
            .await
            .context("keep every member up through all attacks")?;
    }
    lab_page.wait_for_roles(1, 2).await?;
    lab_page.end().await
}

/// Opens a page of another origin in the same browser. This page tries every attack on the lab.
async fn second_origin(lab_page: &mut LabPage) -> Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.context("listen")?;
    let elsewhere = format!("http://{}/", listener.local_addr().context("read the address")?);
    let mut server = JoinSet::new();
    server.spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 2048];
            // Every request gets the same empty page.
            if stream.read(&mut request).await.is_ok() {
                let page = "<!doctype html><title>elsewhere</title><body></body>";
                let answer = format!(
                    "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: {}\r\n\
                     Connection: close\r\n\r\n{page}",
                    page.len()
                );
                stream.write_all(answer.as_bytes()).await.ok();
            }
        }
    });
    let tab = lab_page.chromium.tab().await?;
    tab.set_appearance(Appearance::DESKTOP).await?;
    tab.open(&elsewhere).await?;
    let found = tab.value(&format!("{ATTACK}('{}')", lab_page.lab.origin)).await?;
    server.shutdown().await;
    let found = found.as_object().context("read what the attacker's page found")?;
    ensure!(found.len() >= 10, "run every attack: only {} ran", found.len());
    for (attack, result) in found {
        let result = result.as_str().unwrap_or_default();
        // The browser may send requests whose answer the page cannot read. `security` checks that
        // they had no effect on the members. Everything else must be blocked.
        let unreadable = ["opaque", "sent", "not loaded"].contains(&result);
        ensure!(
            result == "blocked" || unreadable,
            "keep a second origin out: `{attack}` returned `{}`",
            result.chars().take(80).collect::<String>()
        );
    }
    Ok(())
}

/// Sends requests with wrong `Host` headers, which the lab must refuse: names under which a page of
/// another site could reach this port, and forms that a careless comparison would accept.
async fn rebound_names(lab_page: &LabPage) -> Result<()> {
    let port = lab_page.lab.address().rsplit(':').next().unwrap_or_default().to_owned();
    let names = [
        format!("attacker.example:{port}"),
        format!("localhost.attacker.example:{port}"),
        format!("127.0.0.1.attacker.example:{port}"),
        format!("127.0.0.1.:{port}"),
        format!("user@127.0.0.1:{port}"),
        format!("0.0.0.0:{port}"),
        "127.0.0.1".to_owned(),
        "127.0.0.1:1".to_owned(),
        String::new(),
    ];
    for name in names {
        for path in ["/", "/index.html", "/api/state", "/api/events", "/book/"] {
            let request =
                format!("GET {path} HTTP/1.1\r\nHost: {name}\r\nConnection: close\r\n\r\n");
            let status = status(lab_page.lab.address(), &request).await?;
            ensure!(
                (400..500).contains(&status),
                "refuse `Host: {name}` for {path}: it was answered with {status}"
            );
        }
    }
    Ok(())
}

/// Sends reads, writes and socket requests with the right `Host`, but with a missing or wrong token
/// or a wrong `Origin`. The lab must refuse them.
async fn wrong_credentials(lab_page: &LabPage) -> Result<()> {
    let address = lab_page.lab.address();
    let own = format!("Origin: {}\r\n", lab_page.lab.origin);
    let upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                   Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";
    let body = r#"{"Crash":{"member":1}}"#;
    let json = format!("Content-Type: application/json\r\nContent-Length: {}\r\n", body.len());
    let port = address.rsplit(':').next().unwrap_or_default();
    let zeros = "0".repeat(64);
    let wrong = format!("Authorization: Bearer {zeros}\r\nCookie: raftlab-{port}={zeros}\r\n");
    let requests = [
        (
            "a read without token",
            format!("GET /api/state HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n"),
        ),
        (
            "a read with a wrong token",
            format!(
                "GET /api/state HTTP/1.1\r\nHost: {address}\r\n{wrong}Connection: close\r\n\r\n"
            ),
        ),
        (
            "a command without token",
            format!(
                "POST /api/command HTTP/1.1\r\nHost: {address}\r\n{own}{json}Connection: close\r\n\r\n{body}"
            ),
        ),
        (
            "a command with a wrong token",
            format!(
                "POST /api/command HTTP/1.1\r\nHost: {address}\r\n{own}{wrong}{json}Connection: close\r\n\r\n{body}"
            ),
        ),
        (
            "a socket without token",
            format!("GET /api/socket HTTP/1.1\r\nHost: {address}\r\n{own}{upgrade}\r\n"),
        ),
        (
            "a socket with a wrong token",
            format!("GET /api/socket HTTP/1.1\r\nHost: {address}\r\n{own}{wrong}{upgrade}\r\n"),
        ),
        (
            "a socket of another origin",
            format!(
                "GET /api/socket HTTP/1.1\r\nHost: {address}\r\nOrigin: http://127.0.0.1:1\r\n{upgrade}\r\n"
            ),
        ),
        (
            "a socket of no origin",
            format!("GET /api/socket HTTP/1.1\r\nHost: {address}\r\nOrigin: null\r\n{upgrade}\r\n"),
        ),
    ];
    for (what, request) in requests {
        let status = status(address, &request).await?;
        ensure!((400..500).contains(&status), "refuse {what}: it was answered with {status}");
    }
    Ok(())
}

/// Sends a raw HTTP request and returns the status.
async fn status(address: &str, request: &str) -> Result<u16> {
    let ask = async {
        let mut stream = TcpStream::connect(address).await.context("connect to the lab")?;
        stream.write_all(request.as_bytes()).await.context("send a request")?;
        let mut answer = Vec::new();
        let mut part = [0; 512];
        while !answer.windows(2).any(|pair| pair == b"\r\n") {
            let read = stream.read(&mut part).await.context("read the answer")?;
            if read == 0 {
                break;
            }
            answer.extend_from_slice(&part[..read]);
        }
        let line = String::from_utf8_lossy(&answer).lines().next().unwrap_or_default().to_owned();
        let status = line.split(' ').nth(1).and_then(|status| status.parse().ok());
        status.with_context(|| format!("read a status from `{line}`"))
    };
    timeout(TIMEOUT, ask).await.context("get an answer in time")?
}
