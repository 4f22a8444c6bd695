//! A learner who takes lessons with the pointer or with the keyboard.
//!
//! The learner knows no lesson. It chooses the first answer, and presses the card's main button.
//!
//! Error texts complete the sentence "failed to …".

use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use crate::browser::Tab;

/// The text of the lesson's card, or that of slow motion while it takes the card's place.
pub(crate) const CARD: &str = "document.querySelector('#slow-motion, .lesson')?.innerText ?? ''";

/// The card's main button, while it can be pressed.
const MAIN_BUTTON: &str = ".lesson-acts button.strong[aria-disabled=false]";

/// The kind of page that the card shows, or an empty text while the learner must wait.
const PAGE: &str = "[['#slow-motion', 'slow'], ['#lesson-end', 'end'], \
     ['[data-revealed]', 'answer'], ['#explanation', 'why'], \
     ['#task', 'task'], \
     ['[data-question=transfer] .verdict', 'checked'], ['[data-question=transfer]', 'transfer'], \
     ['[data-question]', 'question'], ['#moment', 'moment']]\
     .find(([selector]) => document.querySelector(selector))?.[1] ?? ''";

/// The position of slow motion, such as `2 of 9`. It is empty until all steps are known.
pub(crate) const SLOW_POSITION: &str =
    "(document.querySelector('#slow-motion .question small')?.textContent ?? '')";

/// The longest time between two pages of a lesson.
const PAGE_TIMEOUT: Duration = Duration::from_secs(60);

/// More presses of Tab than a page has controls.
const MAX_TABS: usize = 200;

/// The way in which the learner operates the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    Pointer,
    /// Only Tab, Space and Enter.
    Keyboard,
}

/// A learner in front of a page.
pub(crate) struct Learner<'a> {
    pub(crate) tab: &'a Tab,
    pub(crate) input: Input,
}

impl Learner<'_> {
    /// Waits for a link, button or choice, and activates it.
    pub(crate) async fn activate(&self, selector: &str) -> Result<()> {
        let element = format!("document.querySelector({selector:?})");
        let (what, exists) = (format!("`{selector}` is shown"), format!("{element} !== null"));
        self.tab
            .wait(&what, &exists, "document.body.innerText.slice(0, 600)", PAGE_TIMEOUT)
            .await?;
        if self.input == Input::Pointer {
            return self.tab.click(selector).await;
        }
        // Focused, or else the key that activates the element.
        let key = format!(
            "document.activeElement !== {element} ? 'Tab' : {element}.type === 'radio' ? ' ' : 'Enter'"
        );
        for _ in 0..MAX_TABS {
            let key = self.tab.text(&key).await?;
            self.tab.press_key(&key).await?;
            if key != "Tab" {
                return Ok(());
            }
        }
        bail!("reach `{selector}` with the key Tab")
    }

    /// Makes a move in the menu of a member or a link.
    pub(crate) async fn make_move(&self, place: &str, text: &str) -> Result<()> {
        self.activate(&face(place)).await?;
        self.activate(&move_button(text)).await
    }

    /// Activates a link of the course. If it is in a closed fold, opens that first.
    pub(crate) async fn choose_entry(&self, link: &str) -> Result<()> {
        let exists = format!("document.querySelector({link:?}) !== null");
        self.tab
            .wait(&format!("`{link}` is listed"), &exists, "location.href", PAGE_TIMEOUT)
            .await?;
        let fold = format!(".course-fold:not([open]):has({link}) > summary");
        if self.tab.value(&format!("document.querySelector({fold:?}) !== null")).await? == true {
            self.activate(&fold).await?;
        }
        self.activate(link).await
    }

    /// Holds the slow motion, and waits until all its steps are known.
    pub(crate) async fn hold_slow_motion(&self) -> Result<()> {
        self.activate("#slow-play").await?;
        let is_held = format!(
            "document.querySelector('#slow-play').textContent !== 'Pause' && {SLOW_POSITION} !== ''"
        );
        self.tab.wait("slow motion is held", &is_held, CARD, PAGE_TIMEOUT).await.map(drop)
    }

    /// Presses *Next* or *Back* of a held slow motion. Returns `false` if there is no such step.
    pub(crate) async fn step_slowly(&self, button: &str) -> Result<bool> {
        let is_disabled = format!("document.querySelector('{button}').ariaDisabled === 'true'");
        if self.tab.value(&is_disabled).await? == true {
            return Ok(false);
        }
        let has_moved = format!("{SLOW_POSITION} !== {}", self.tab.value(SLOW_POSITION).await?);
        self.activate(button).await?;
        self.tab.wait("another step is shown", &has_moved, CARD, PAGE_TIMEOUT).await?;
        Ok(true)
    }

    /// Takes the open lesson to its last page. `look` gets the kind of each page, before the
    /// learner leaves it: `question`, `moment`, `answer`, `why`, `task`, `transfer`, `checked` or
    /// `end`, and `slow` for each step of slow motion.
    pub(crate) async fn take_lesson(
        &self,
        mut look: impl AsyncFnMut(&'static str) -> Result<()>,
    ) -> Result<()> {
        // The button *Skip to the answers* appears at any time, so the buttons are left out.
        let content = "[...document.querySelectorAll('.lesson > :not(.lesson-acts)')]\
             .map(part => part.textContent).join()";
        loop {
            self.tab
                .wait("the lesson goes on", &format!("({PAGE}) !== ''"), CARD, PAGE_TIMEOUT)
                .await?;
            let page = self.tab.text(PAGE).await?;
            let kinds = [
                "question", "slow", "moment", "answer", "why", "task", "transfer", "checked", "end",
            ];
            let kind = kinds.into_iter().find(|kind| *kind == page).context("know the page")?;
            if kind == "slow" {
                self.hold_slow_motion().await?;
            }
            look(kind).await?;
            match kind {
                "slow" => {
                    // In a lesson, *Next* is never disabled: after the last step it ends the slow motion.
                    let is_last =
                        format!("(([at, , count]) => at === count)({SLOW_POSITION}.split(' '))");
                    while self.tab.value(&is_last).await? == false {
                        self.step_slowly("#slow-next").await?;
                        look(kind).await?;
                    }
                    self.activate("#slow-end").await?;
                    let has_ended = "document.querySelector('#slow-motion') === null";
                    self.tab.wait("slow motion ends", has_ended, CARD, PAGE_TIMEOUT).await?;
                    continue;
                }
                "end" => return Ok(()),
                "question" | "transfer" => {
                    self.activate(".lesson .option input").await?;
                    let is_ready = format!("document.querySelector('{MAIN_BUTTON}') !== null");
                    self.tab.wait("the answer is accepted", &is_ready, CARD, PAGE_TIMEOUT).await?;
                }
                _ => {}
            }
            self.tab.value(&format!("window.cardBefore = {content}")).await?;
            // An open task is skipped.
            self.activate(if kind == "task" { "[data-lesson=next]" } else { MAIN_BUTTON }).await?;
            let has_changed = format!("window.cardBefore !== {content}");
            self.tab.wait("the card changes", &has_changed, CARD, PAGE_TIMEOUT).await?;
        }
    }
}

/// The selector of the button of a member, a link or a message in the picture.
pub(crate) fn face(place: &str) -> String {
    format!(".spot[data-place='{place}'] > button.face")
}

/// The selector of a move in the open menu of the picture.
pub(crate) fn move_button(text: &str) -> String {
    format!(".possible [data-move='{text}']")
}
