//! `raft-lab check FILE`: judges a history of clients, also one of Jepsen or Porcupine.

use std::path::Path;

use anyhow::{Context, Result};

use crate::cli::{Outcome, print_verdict, wants_json};

/// Judges the history in a file and prints the verdict, with `json` as JSON.
///
/// # Errors
/// The file cannot be read or is no history; the error names the line.
pub fn judge_history(file: &Path, json: bool) -> Result<Outcome> {
    let text = std::fs::read_to_string(file)
        .with_context(|| format!("read the history {}", file.display()))?;
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    let verdict = lab_history::judge(&name, &text)
        .with_context(|| format!("judge the history {}", file.display()))?;
    if wants_json(json) {
        println!("{}", serde_json::to_string_pretty(&verdict).context("write the verdict")?);
    } else {
        print_verdict(&verdict);
    }
    Ok(verdict.judgement.into())
}

#[cfg(test)]
mod tests {
    use super::*;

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
            judge_history(&file, true)
        };
        assert_eq!(judged("1").expect("a verdict"), Outcome::Valid);
        assert_eq!(judged("nil").expect("a verdict"), Outcome::Invalid);
        let error = format!("{:#}", judged("}").expect_err("no history"));
        assert!(error.contains("history.edn: line 4: "), "{error}");
    }
}
