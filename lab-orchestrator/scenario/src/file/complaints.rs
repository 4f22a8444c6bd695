//! Collects the mistakes of a scenario, so that all are reported at once.

/// The mistakes of a scenario, each one once.
#[derive(Default)]
pub(super) struct Complaints(Vec<(String, String)>);

impl Complaints {
    /// Adds a mistake: its words in the file, and the reason.
    pub(super) fn add(&mut self, words: &(impl ToString + ?Sized), why: impl Into<String>) {
        let complaint = (words.to_string(), why.into());
        if !self.0.contains(&complaint) {
            self.0.push(complaint);
        }
    }

    /// Adds the mistake, if there is one.
    pub(super) fn check(&mut self, words: &(impl ToString + ?Sized), result: Result<(), String>) {
        if let Err(why) = result {
            self.add(words, why);
        }
    }

    /// Returns the words and the reason of each mistake.
    pub(super) fn into_vec(self) -> Vec<(String, String)> {
        self.0
    }
}
