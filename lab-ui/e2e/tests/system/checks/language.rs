//! Uses the page in German, under a browser's translation, and its glossary by keyboard.
//!
//! Error texts complete the sentence "failed to …".

use std::path::Path;

use anyhow::{Result, ensure};

use crate::accessible::{axe_source, ensure_accessible};
use crate::environment::Environment;
use crate::lab_page::{LabPage, TIMEOUT};

/// A lesson whose first text has a word of the glossary.
const LESSON_FILE: &str = "../../scenarios/lessons/leader-dies.toml";

/// The text of the page, without the marks of the imitated translation.
const PAGE: &str = "document.body.innerText.replace(/[«»]/g, '')";

/// The text of the headline, without these marks.
const HEADLINE: &str = "document.querySelector('.now .sub span').innerText.replace(/[«»]/g, '')";

/// The text of the definition that is shown.
const DEFINITION: &str = "document.querySelector('#definition').innerText";

/// Runs the three parts.
pub(super) async fn language(environment: &Environment) -> Result<()> {
    let axe = axe_source(&environment.screenshots).await?;
    let lab_page = LabPage::open(environment, &[]).await?;
    let failed = lab_page.tab.text(include_str!("language/catalog.js")).await?;
    ensure!(failed.is_empty(), "translate by a catalog:\n{failed}");
    german(&lab_page, &axe).await?;
    translated_by_the_browser(&lab_page).await?;
    lab_page.end().await?;
    glossary(environment, &axe).await
}

/// Chooses a language in the menu.
async fn choose(lab_page: &LabPage, code: &str) -> Result<()> {
    lab_page.tab.click("#open-menu").await?;
    lab_page.tab.click(&format!("[data-setting='language={code}']")).await?;
    lab_page.tab.click("#open-menu").await?;
    let lang = "document.documentElement.lang";
    lab_page.tab.wait("the language", &format!("{lang} === '{code}'"), lang, TIMEOUT).await?;
    Ok(())
}

/// Waits for a row of the members' table, and returns its member. It reads only attributes,
/// because the texts are translated.
async fn member_with(lab_page: &LabPage, attributes: &str) -> Result<String> {
    let member = format!("document.querySelector('#members tr{attributes}')?.dataset.member");
    lab_page.tab.wait(attributes, &format!("!!{member}"), PAGE, TIMEOUT).await?;
    lab_page.tab.text(&member).await
}

/// Crashes the leader, waits for the next one, and restarts the old one.
async fn replace_leader(lab_page: &LabPage) -> Result<()> {
    let old = member_with(lab_page, "[data-role=leader]").await?;
    lab_page.act_on_member(&old, "Crash").await?;
    member_with(lab_page, &format!("[data-role=leader]:not([data-member={old}])")).await?;
    lab_page.act_on_member(&old, "Restart").await?;
    member_with(lab_page, &format!("[data-member={old}]:not([data-role=leader])")).await.map(drop)
}

async fn wait_for_words(lab_page: &LabPage, words: &str) -> Result<()> {
    lab_page.tab.wait(words, &format!("{PAGE}.includes('{words}')"), PAGE, TIMEOUT).await?;
    Ok(())
}

/// All texts around a crash are German, and the page returns to English without a reload.
async fn german(lab_page: &LabPage, axe: &str) -> Result<()> {
    choose(lab_page, "de").await?;
    replace_leader(lab_page).await?;
    wait_for_words(lab_page, "führt in Term").await?;
    ensure_accessible(&lab_page.tab, axe, "in German").await?;
    let missing = lab_page.tab.text("[...window.raftlabMissing].join('\\n')").await?;
    ensure!(missing.is_empty(), "translate these texts:\n{missing}");
    choose(lab_page, "en").await?;
    wait_for_words(lab_page, "leads in term").await?;
    let page = lab_page.tab.text(PAGE).await?;
    ensure!(!page.contains(['ä', 'ö', 'ü']), "return to English: {page}");
    Ok(())
}

/// A browser's translation once froze all times, and mixed old and new headlines.
async fn translated_by_the_browser(lab_page: &LabPage) -> Result<()> {
    lab_page.tab.value(include_str!("language/translator.js")).await?;
    replace_leader(lab_page).await?;
    // Both are read at one moment, because the leader can change again.
    let row = "document.querySelector('#members tr[data-role=leader]').dataset";
    let is_current =
        format!("{HEADLINE}.startsWith(`${{{row}.member}} leads in term ${{{row}.term}}`)");
    lab_page.tab.wait("the headline names the leader", &is_current, HEADLINE, TIMEOUT).await?;
    let headline = lab_page.tab.text(HEADLINE).await?;
    ensure!(headline.matches("leads in").count() == 1, "show one headline: {headline}");
    let is_translated = "document.querySelector('.now .sub font') !== null";
    lab_page.tab.wait("the headline is translated", is_translated, HEADLINE, TIMEOUT).await?;
    Ok(())
}

/// A word shows its definition while it has the focus, until Escape is pressed.
async fn glossary(environment: &Environment, axe: &str) -> Result<()> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(LESSON_FILE).display().to_string();
    let lab_page = LabPage::open_page(environment, &["--lesson", &file]).await?;
    let tab = &lab_page.tab;
    let word = ".word[data-word=leader][tabindex='0']";
    tab.wait("a marked word", &format!("!!document.querySelector(`{word}`)"), PAGE, TIMEOUT)
        .await?;
    tab.press(word, "Escape").await?;
    ensure!(tab.text(DEFINITION).await?.is_empty(), "close the definition with Escape");
    tab.press(word, "Enter").await?;
    let definition = tab.text(DEFINITION).await?;
    ensure!(definition.contains("elects it"), "read the definition: {definition}");
    ensure_accessible(tab, axe, "with a definition").await?;
    lab_page.end().await
}
