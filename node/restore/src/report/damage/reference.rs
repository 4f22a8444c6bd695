//! Makes the book's tables of etcd's messages and of the kinds of damage.
//!
//! `UPDATE=1 cargo test -p node-restore reference` writes them again.

use std::fs;
use std::path::Path;

use super::kind::{Cure, DamageKind};

fn messages() -> String {
    let mut messages: Vec<&str> =
        DamageKind::ALL.iter().flat_map(|kind| kind.messages).copied().collect();
    messages.sort_by_key(|message| message.to_lowercase());
    messages.dedup();
    let row = |message: &&str| {
        let kinds = DamageKind::ALL.iter().filter(|kind| kind.messages.contains(message));
        let meanings = Vec::from_iter(kinds.map(|kind| kind.meaning));
        format!("| `{message}` | {} |\n", meanings.join(" |\n| | or "))
    };
    "| etcd says | the member |\n|---|---|\n".to_owned()
        + &messages.iter().map(row).collect::<String>()
}

fn kinds() -> String {
    let row = |DamageKind { name, meaning, cure, remark, .. }: &&DamageKind| {
        let cure = match cure {
            Cure::Restart => "restart",
            Cure::DeleteFile => "delete its file",
            Cure::Accept => "`raft-node accept`",
            Cure::ChangeOwner => "`chown`",
            Cure::Restore => "restore",
            Cure::Replay => "replay",
            Cure::Salvage => "salvage",
        };
        let text = format!("The member {meaning}. {remark}");
        format!("| {name} | {} | {cure} |\n", text.trim_end())
    };
    "| finding | meaning | cure |\n|---|---|---|\n".to_owned()
        + &DamageKind::ALL.iter().map(row).collect::<String>()
}

#[test]
fn the_book_has_the_present_tables() {
    for (page, name, table) in
        [("what-happened.md", "messages", messages()), ("rescue-reference.md", "kinds", kinds())]
    {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../book/src").join(page);
        let (text, start) =
            (fs::read_to_string(&path).unwrap(), format!("<!-- generated: {name} -->"));
        let (before, rest) = text.split_once(&start).unwrap();
        let after = &rest[rest.find("<!-- end -->").unwrap()..];
        let expected = format!("{before}{start}\n\n{table}\n{after}");
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&path, &expected).unwrap();
        }
        assert_eq!(fs::read_to_string(path).unwrap(), expected, "{page}");
    }
}
