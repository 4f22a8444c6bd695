//! Writes the scenario files for the simulated lab, and the page that lists them.
//!
//! The files are converted to JSON, because its parser is smaller than that of TOML.

use std::path::Path;

use anyhow::{Result, ensure};
use quick_xml::escape::escape;
use serde_json::{Value, json};

use crate::page::write_changed;
use crate::places;
use crate::text::read_toml;

/// The list, with a comment in place of the entries of each group.
const LIST: &str = include_str!("../../../../../lab-ui/site/lessons.html");

/// Writes `scenarios/NAME.json` for each scenario, and `lessons.html`.
pub(super) fn write(site: &Path) -> Result<()> {
    let mut list = LIST.to_owned();
    for path in
        [places::lessons()?, places::scenarios()?, places::drills()?, places::catalogue()?].concat()
    {
        let scenario = read_toml(&path)?;
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let end_of_group = match (scenario.get("drill"), scenario.get("learn")) {
            (Some(_), _) => "<!-- drills -->",
            (None, Some(_)) => "<!-- lessons -->",
            (None, None) => "<!-- scenarios -->",
        };
        list = list.replacen(end_of_group, &(entry(&name, &scenario) + end_of_group), 1);
        let copy = site.join(format!("scenarios/{name}.json"));
        ensure!(!copy.exists(), "find only one scenario that is called {name}; rename the other");
        let file = path.strip_prefix(places::root())?;
        let text = json!({ "name": name, "file": file, "scenario": scenario }).to_string();
        write_changed(&copy, text.as_bytes())?;
    }
    write_changed(&site.join("lessons.html"), list.as_bytes())
}

/// Returns the entry of a scenario in the list.
fn entry(name: &str, scenario: &Value) -> String {
    let text = |value: &Value| escape(value.as_str().unwrap_or_default()).into_owned();
    let link = format!("./#scenario={}", escape(name));
    let (id, title) = (text(&scenario["drill"]["id"]), text(&scenario["title"]));
    // The summary of a drill or lesson can contain its solution.
    let texts = [&scenario["learn"]["hook"], &scenario["drill"]["brief"], &scenario["about"]];
    let about = texts.into_iter().find(|value| value.is_string()).map(text).unwrap_or_default();
    let variants = (1..).zip(scenario["variant"].as_array().into_iter().flatten());
    let variants = variants.map(|(number, variant)| {
        format!("<a href=\"{link}&amp;variant={number}\">{}</a>", text(&variant["name"]))
    });
    let variants = match variants.collect::<Vec<_>>().join(", ") {
        links if links.is_empty() => links,
        links => format!("<p>Variants: {links}</p>"),
    };
    let with_tls = ["tls", "users", "own_certificates", "kubernetes"];
    if with_tls.iter().any(|setting| scenario["cluster"][setting] == true) {
        let command = match scenario.get("drill") {
            Some(_) => format!("up --drill {name}"),
            None => format!("run scenarios/{name}.toml"),
        };
        let how = format!("TLS is not simulated: <code>raft-lab {}</code>", escape(&command));
        return format!("<li>{id} {title}<p>{about}</p><p>{how}</p></li>\n");
    }
    format!("<li><a href=\"{link}\">{id} {title}</a><p>{about}</p>{variants}</li>\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_plain_text_and_does_not_show_the_solution() {
        let drill = json!({ "id": "D-1", "brief": "Repair it." });
        let scenario = json!({ "title": "a <b>", "about": "Restart m1.", "drill": drill });
        assert_eq!(
            entry("d", &scenario),
            "<li><a href=\"./#scenario=d\">D-1 a &lt;b&gt;</a><p>Repair it.</p></li>\n"
        );
    }
}
