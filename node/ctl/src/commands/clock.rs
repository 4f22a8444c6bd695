//! The wall clock, and times as people type them.

use jiff::Timestamp;
use node_recover::archive::parse_name_time;

use crate::duration;
use crate::failure::Failure;

/// Returns the wall clock time, in whole milliseconds.
pub(super) fn now() -> Timestamp {
    Timestamp::from_millisecond(Timestamp::now().as_millisecond()).unwrap_or_default()
}

/// Parses a time with its zone, the time in the name of a backup, or a duration with `ago`.
pub(super) fn parse_time(text: &str, now: Timestamp) -> Result<Timestamp, Failure> {
    let plain = text.trim().replace("UTC", "Z").replace(" Z", "Z");
    let time = match plain.strip_suffix("ago") {
        Some(age) => {
            duration::parse(&age.replace(' ', "")).ok().and_then(|it| now.checked_sub(it).ok())
        }
        None => {
            parse_name_time(&plain).or(plain.replace(" +", "+").replace(" -", "-").parse().ok())
        }
    };
    time.ok_or_else(|| {
        Failure::bad_args(format!(
            "{text:?} is not a time with its zone: write 2026-11-28T18:30:00Z, \
             '2026-11-28 19:30+01:00' or '10m ago'"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_many_spellings_but_needs_its_zone() {
        let now = "2026-11-28T20:00:00Z".parse().unwrap();
        for text in [
            "2026-11-28T18:30:00Z",
            "2026-11-28T18-30-00Z",
            "2026-11-28T18-30-00.000Z",
            " 2026-11-28 18:30:00 UTC\r",
            "2026-11-28 19:30+01:00",
            "2026-11-28 13:30:00 -0500",
            "1h 30m ago",
        ] {
            assert_eq!(
                parse_time(text, now).unwrap().to_string(),
                "2026-11-28T18:30:00Z",
                "{text}"
            );
        }
        for text in ["", "2026-11-28 18:30", "18:30", "10m", "ago"] {
            assert!(parse_time(text, now).is_err(), "{text}");
        }
    }
}
