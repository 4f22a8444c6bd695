//! Watches: a single one from the arguments, or several from commands on standard input.

use std::ffi::{OsStr, OsString};
use std::process::Stdio;
use std::sync::Arc;

use etcd_api::etcdserverpb as pb;
use tokio::process::Command;
use tokio::sync::broadcast;
use tokio::task::JoinSet;

use super::watcher::Watcher;
use super::{Context, read_line};
use crate::args::{Watch, WatchLine, parse_words};
use crate::failure::{Failure, code, error_text, print, print_error};
use crate::quote::{prefix_end, quote, split_words};
use crate::show::{Style, WatchOutput, event_type_name};

/// Capacity of the channel for progress requests; the oldest are dropped when it is full.
const PROGRESS_REQUEST_CAPACITY: usize = 16;

const KEY_GIVEN_TWICE: &str = "bad number of arguments (found conflicting environment key)";

pub(crate) async fn run(context: Context, args: Watch) -> Result<(), Failure> {
    let variable = |name| std::env::var_os(name).unwrap_or_default();
    let (key, end) = (variable("ETCDCTL_WATCH_KEY"), variable("ETCDCTL_WATCH_RANGE_END"));
    if key.is_empty() && !end.is_empty() {
        return Err(Failure::bad_args(format!(
            "ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END={}",
            quote(end.as_encoded_bytes())
        )));
    }
    if args.interactive {
        return interactive(Arc::new(context), &key, &end).await;
    }
    let has_separator = std::env::args_os().any(|word| word == "--");
    if has_separator && args.exec.is_empty() {
        return Err(Failure::bad_args(
            "bad number of arguments (found separator --, but no commands)",
        ));
    }
    let request = request(&args, &key, &end)?.map_err(Failure::bad_args)?;
    follow(&context, request, &args.exec, None).await?;
    Err(Failure::new(code::INTERRUPTED, "watch is canceled by the server"))
}

/// Builds the watch request. `key` and `end` come from the environment variables.
///
/// The outer error is a wrong number of arguments; it also ends an interactive watch. The inner
/// error is a range end together with `--prefix`; an interactive watch continues after it.
fn request(
    args: &Watch,
    key: &OsStr,
    end: &OsStr,
) -> Result<Result<pb::WatchCreateRequest, &'static str>, Failure> {
    let mut words = args.words.clone();
    if !key.is_empty() {
        if !words.is_empty() {
            return Err(Failure::bad_args(KEY_GIVEN_TWICE));
        }
        words.push(key.to_owned());
        words.extend((!end.is_empty()).then(|| end.to_owned()));
    }
    let Some(key) = words.first() else {
        return Err(Failure::bad_args("bad number of arguments"));
    };
    let mut key = key.clone().into_encoded_bytes();
    // As in etcdctl, all arguments after the key are ignored if there are more than two in total.
    let range_end = match words.get(1) {
        Some(_) if words.len() == 2 && args.prefix => {
            return Ok(Err("`range_end` and `--prefix` are mutually exclusive"));
        }
        Some(end) if words.len() == 2 => end.clone().into_encoded_bytes(),
        _ if args.prefix && key.is_empty() => {
            key = vec![0];
            vec![0]
        }
        _ if args.prefix => prefix_end(&key),
        _ => Vec::new(),
    };
    Ok(Ok(pb::WatchCreateRequest {
        key: key.into(),
        range_end: range_end.into(),
        start_revision: args.rev,
        prev_kv: args.prev_kv,
        progress_notify: args.progress_notify,
        ..Default::default()
    }))
}

/// Prints the responses of a watch until it ends. Requests a progress notification for each message
/// of `progress`.
async fn follow(
    context: &Context,
    request: pb::WatchCreateRequest,
    exec: &[OsString],
    mut progress: Option<broadcast::Receiver<()>>,
) -> Result<(), Failure> {
    let mut watcher = Watcher::new(&context.client, request);
    loop {
        let response = match &mut progress {
            None => watcher.next().await,
            Some(requests) => tokio::select! {
                response = watcher.next() => response,
                request = requests.recv() => {
                    if request.is_ok() {
                        watcher.request_progress().await;
                    } else {
                        // No more requests can come, or the channel was full and this watch has
                        // missed some. In both cases, it ignores later requests.
                        progress = None;
                    }
                    continue;
                }
            },
        };
        match response {
            Ok(Some(response)) => print_response(context.style, &response, exec).await?,
            Ok(None) => return Ok(()),
            Err(status) => {
                print_error(&format!("watch was canceled ({})", error_text(&status)));
                return Ok(());
            }
        }
    }
}

/// Prints a response, and runs the command `exec`, if there is one, for each event.
async fn print_response(
    style: Style,
    response: &pb::WatchResponse,
    exec: &[OsString],
) -> Result<(), Failure> {
    let revision = response.header.map_or(0, |header| header.revision);
    if response.canceled {
        let why = match response.cancel_reason.as_str() {
            _ if response.compact_revision != 0 => {
                "etcdserver: mvcc: required revision has been compacted"
            }
            "" => "etcdserver: mvcc: required revision is a future revision",
            reason => reason,
        };
        print_error(&format!("watch was canceled ({why})"));
    } else if response.events.is_empty() && revision != 0 {
        print(format!("progress notify: {revision}\n"))?;
    }
    style.print(&WatchOutput(response))?;
    let [program, arguments @ ..] = exec else { return Ok(()) };
    for event in &response.events {
        let kv = event.kv.clone().unwrap_or_default();
        let ended = Command::new(program)
            .args(arguments)
            .env("ETCD_WATCH_REVISION", revision.to_string())
            .env("ETCD_WATCH_EVENT_TYPE", quote(event_type_name(event).as_bytes()))
            .env("ETCD_WATCH_KEY", quote(&kv.key))
            .env("ETCD_WATCH_VALUE", quote(&kv.value))
            .stdin(Stdio::null())
            .status()
            .await;
        let why = match ended {
            Ok(status) if status.success() => continue,
            Ok(status) => super::lock::exit_text(status),
            Err(error) => super::lock::start_error(program, &error),
        };
        let words: Vec<_> = exec.iter().map(|word| quote(word.as_encoded_bytes())).collect();
        print_error(&format!("command [{}] error ({why})", words.join(" ")));
        return Err(Failure::silent(code::ERROR));
    }
    Ok(())
}

/// Reads `watch …` and `progress` commands until the input ends, which is an error as in etcdctl.
async fn interactive(context: Arc<Context>, key: &OsStr, end: &OsStr) -> Result<(), Failure> {
    let (progress, _) = broadcast::channel(PROGRESS_REQUEST_CAPACITY);
    let mut watches = JoinSet::new();
    loop {
        let mut line = tokio::task::spawn_blocking(read_line);
        let line = loop {
            tokio::select! {
                line = &mut line => break line,
                Some(ended) = watches.join_next() => {
                    // A watch that the server canceled returns `Ok`; then the others continue.
                    ended.unwrap_or(Ok(()))?;
                }
            }
        };
        let line =
            line.unwrap_or_else(|error| Err(std::io::Error::other(error))).map_err(|error| {
                let text = format!("error reading watch request line: {error}");
                Failure::new(code::INVALID_INPUT, text)
            })?;
        let words = split_words(&line).map_err(|why| Failure::new(code::INVALID_INPUT, why))?;
        let line = String::from_utf8_lossy(&line);
        match words.first().map(Vec::as_slice) {
            None => print_error(&format!("Invalid command: {line} (watch and progress supported)")),
            Some(b"watch") if words.len() < 2 && key.is_empty() => print_error(&format!(
                "Invalid command {line} (command type or key is not provided)"
            )),
            Some(b"watch") => {
                let WatchLine { watch } = parse_words(&words[1..]).map_err(Failure::bad_args)?;
                match request(&watch, key, end)? {
                    Err(why) => print_error(&format!("Invalid command {line} ({why})")),
                    Ok(request) => {
                        let (context, progress) = (Arc::clone(&context), progress.subscribe());
                        watches.spawn(async move {
                            follow(&context, request, &watch.exec, Some(progress)).await
                        });
                    }
                }
            }
            Some(b"progress") => {
                // Without a watch, there is no stream to send the request on.
                progress.send(()).ok();
            }
            Some(_) => print_error(&format!("Invalid command {line} (only support watch)")),
        }
    }
}
