//! `raft-lab check FILE`: judges a history of clients, also one of Jepsen or Porcupine.

use std::path::Path;

use anyhow::{Context, Result, bail};

use lab_orchestrator::cli::{Judged, print_result};
use lab_orchestrator::scenario::read_at_most;

/// Maximum size of a history. All its operations are kept in memory.
const MAX_HISTORY_MIB: u64 = 256;

/// Judges the history in a file and prints the verdict, with `json` as JSON.
///
/// # Errors
/// The file cannot be read or is no history; the error names the line.
pub(crate) fn judge_history(file: &Path, json: bool) -> Result<Judged> {
    let shown = file.display();
    match file.extension().and_then(|it| it.to_str()) {
        Some("toml") => {
            bail!("judge {shown}: it is a scenario; use `raft-lab check-file` or `raft-lab run`")
        }
        Some("postcard") => bail!("judge {shown}: it is a part of a recording; give its folder"),
        _ => {}
    }
    let bytes =
        read_at_most(file, MAX_HISTORY_MIB).with_context(|| format!("read the history {shown}"))?;
    let text =
        node_text::file::decode(&bytes).with_context(|| format!("read the history {shown}"))?;
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let verdict = lab_check::history_file::judge(&name, &text)
        .with_context(|| format!("judge the history {}", file.display()))?;
    print_result(json, &verdict, &verdict);
    Ok(verdict.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use lab_orchestrator::cli::Outcome;

    #[test]
    fn the_exit_code_tells_the_verdict() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("history.edn");
        let judged = |read: &str| {
            let text = format!(
                "{{:process 0 :type :invoke :f :write :value 1}}\n\
                 {{:process 0 :type :ok :f :write :value 1}}\n\
                 {{:process 0 :type :invoke :f :read :value nil}}\n\
                 {{:process 0 :type :ok :f :read :value {read}}}\n"
            );
            std::fs::write(&file, text).expect("written");
            judge_history(&file, true).map(|judged| judged.outcome)
        };
        assert_eq!(judged("1").expect("a verdict"), Outcome::Valid);
        assert_eq!(judged("nil").expect("a verdict"), Outcome::Invalid);
        let error = format!("{:#}", judged("}").expect_err("no history"));
        assert!(error.contains("history.edn: line 4: "), "{error}");
    }

    #[test]
    fn a_saved_form_gives_the_same_verdict_or_an_error_with_its_place() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("history.txt");
        let judged = |bytes: Vec<u8>| {
            std::fs::write(&file, bytes).expect("written");
            judge_history(&file, true).map(|judged| judged.outcome)
        };
        let text = "0 :invoke :write \"é\"\r\n0 :ok :write \"é\"\r\n\
                    1 :invoke :read nil\r\n1 :ok :read nil\r\n";
        let marked = format!("\u{feff}{text}");
        let utf_16 = |text: &str, bytes_of: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(bytes_of).collect()
        };
        for bytes in [
            marked.clone().into_bytes(),
            utf_16(&marked, u16::to_le_bytes),
            utf_16(&marked, u16::to_be_bytes),
        ] {
            assert_eq!(judged(bytes).expect("a verdict"), Outcome::Invalid);
        }
        let windows_1252 = text.chars().map(|letter| letter as u8).collect();
        for (bytes, column) in [(windows_1252, 19), (utf_16(text, u16::to_le_bytes), 2)] {
            let error = format!("{:#}", judged(bytes).expect_err("no text"));
            let expected = format!("history.txt: line 1, column {column} is not text in UTF-8");
            assert!(error.contains(&expected), "{error}");
        }
    }
}
