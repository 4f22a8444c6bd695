//! The lines of programs, for the condition `printed`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use lab_protocol::MemberNo;
use lab_scenario::has_words;

/// All lines of a run. The lab limits their number.
#[derive(Clone, Debug, Default)]
pub(crate) struct PrintedLines {
    pub(crate) lines: Vec<(MemberNo, String)>,
    /// A condition is evaluated after each event, so a search continues where it ended.
    searches: RefCell<BTreeMap<String, Search>>,
}

#[derive(Clone, Debug, Default)]
struct Search {
    searched: usize,
    /// For each copy, the position of its newest line with the words.
    newest: BTreeMap<MemberNo, usize>,
}

impl PrintedLines {
    /// Returns the newest line of a copy with these words, from the position `first` on.
    pub(crate) fn find(&self, copy: MemberNo, words: &str, first: usize) -> Option<&str> {
        let mut searches = self.searches.borrow_mut();
        let search = searches.entry(words.to_owned()).or_default();
        for (position, (copy, line)) in self.lines.iter().enumerate().skip(search.searched) {
            if has_words(line, words) {
                search.newest.insert(*copy, position);
            }
        }
        search.searched = self.lines.len();
        search.newest.get(&copy).filter(|at| **at >= first).map(|at| self.lines[*at].1.as_str())
    }
}
