//! Writes the recording: one line on standard output per call, and requests to the test.

use std::fmt::Display;
use std::io::{BufRead as _, Write as _};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use crate::to_json::{ToJson, error};

/// Time limit for each awaited condition.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// Interval between checks of an awaited condition.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Makes a call, records its source text and its response, and returns the response.
macro_rules! record {
    ($call:expr) => {
        $crate::recording::record_response(stringify!($call), $call.await)?
    };
}

/// Repeats a call while its error contains `$message`; records only the last response.
macro_rules! retry_then_record {
    ($message:expr, $call:expr) => {{
        let since = std::time::Instant::now();
        loop {
            let result = $call.await;
            let retry = result.as_ref().is_err_and(|error| error.to_string().contains($message));
            if !retry || since.elapsed() > $crate::recording::TIMEOUT {
                break $crate::recording::record_response(stringify!($call), result)?;
            }
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    }};
}

pub(crate) use {record, retry_then_record};

/// Records a call and its result; returns the response, or `None` after an error.
pub(crate) fn record_response<T: ToJson>(
    call: &str,
    result: Result<T, etcd_client::Error>,
) -> Result<Option<T>> {
    let (value, response) = match result {
        Ok(response) => (response.json(), Some(response)),
        Err(failed) => (json!({"error": error(&failed)}), None),
    };
    record_value(call, &value)?;
    Ok(response)
}

/// Records a value that was computed from several responses.
pub(crate) fn record_value(call: &str, value: &Value) -> Result<()> {
    // A long call has several lines in the source.
    let call: Vec<_> = call.split_whitespace().collect();
    print(format_args!("{} => {value}", call.join(" ")))
}

fn print(text: impl Display) -> Result<()> {
    let mut output = std::io::stdout().lock();
    writeln!(output, "{text}").and_then(|()| output.flush()).context("write the recording")
}

/// Records a description of the following calls, if their text is not enough.
pub(crate) fn describe_calls(what: &str) -> Result<()> {
    print(format_args!("# {what}"))
}

/// Asks the test to start a member.
pub(crate) fn start_member(member: usize) -> Result<()> {
    ask(format_args!("start {member}"))
}

/// Tells the test that an id is random, and the name that replaces it.
pub(crate) fn replace_id(id: u64, name: &str) -> Result<()> {
    ask(format_args!("name {id} {name}"))
}

fn ask(what: impl Display) -> Result<()> {
    print(format_args!("! {what}"))?;
    let mut response = String::new();
    std::io::stdin().lock().read_line(&mut response).context("read the response of the test")?;
    ensure!(response.trim() == "done", "unexpected response of the test: {response:?}");
    Ok(())
}

/// Repeats `look` until it returns a value.
pub(crate) async fn wait_until<T>(
    what: &str,
    mut look: impl AsyncFnMut() -> Option<T>,
) -> Result<T> {
    let since = Instant::now();
    loop {
        if let Some(found) = look().await {
            return Ok(found);
        }
        if since.elapsed() > TIMEOUT {
            bail!("{what}: not in {TIMEOUT:?}");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
