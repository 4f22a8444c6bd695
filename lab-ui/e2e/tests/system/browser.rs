//! Controls a Chromium with an empty profile, and records all errors of each tab's console.
//!
//! Error texts complete the sentence "failed to …".

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use chromiumoxide::browser::{Browser, BrowserConfig};
use chromiumoxide::cdp::browser_protocol::emulation::{
    MediaFeature, SetDeviceMetricsOverrideParams, SetEmulatedMediaParams,
};
use chromiumoxide::cdp::browser_protocol::log::{EventEntryAdded, LogEntryLevel};
use chromiumoxide::cdp::js_protocol::runtime::{
    ConsoleApiCalledType, EvaluateParams, EventConsoleApiCalled, EventExceptionThrown,
};
use chromiumoxide::element::Element;
use chromiumoxide::error::CdpError;
use chromiumoxide::page::{Page, ScreenshotParams};
use futures_util::StreamExt as _;
use serde_json::Value;
use tempfile::TempDir;
use tokio::task::JoinSet;

/// The polling interval for conditions.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Flags in addition to `--headless` and `--no-sandbox`: no GPU, and no network traffic except with
/// the lab.
const FLAGS: [&str; 7] = [
    "disable-gpu",
    "disable-quic",
    "no-first-run",
    "disable-background-networking",
    "disable-component-update",
    "disable-sync",
    "disable-dev-shm-usage",
];

/// Waits until the element has not moved for two frames, but not longer than 30 frames. Then sets
/// `clickArrived` to `false`. A click on the element sets it to `true`.
const WAIT_AND_LISTEN: &str = "async function () {
    const place = () => JSON.stringify(this.getBoundingClientRect());
    const frame = () => new Promise(requestAnimationFrame);
    for (let frames = 0, before = ''; frames < 30 && before !== place(); frames += 2) {
        before = place();
        await frame();
        await frame();
    }
    window.clickArrived = false;
    const arrived = () => { window.clickArrived = true; };
    this.addEventListener('click', arrived, { capture: true, once: true });
}";

/// How an element is found.
#[derive(Clone, Copy)]
enum Target<'a> {
    Selector(&'a str),
    XPath(&'a str),
}

/// A browser. [`Chromium::close`] closes it. If this value is dropped, the browser is killed.
pub(crate) struct Chromium {
    browser: Browser,
    tasks: JoinSet<()>,
    _profile: TempDir,
}

impl Chromium {
    /// Starts the browser with an empty profile.
    pub(crate) async fn start(program: &Path) -> Result<Self> {
        let profile = tempfile::tempdir().context("make a browser profile")?;
        let config = BrowserConfig::builder()
            .chrome_executable(program)
            .no_sandbox()
            .user_data_dir(profile.path())
            .window_size(1440, 900)
            .viewport(None)
            .args(FLAGS)
            .build()
            .map_err(|error| anyhow!("set up Chromium: {error}"))?;
        let (browser, mut handler) =
            Browser::launch(config).await.context("start Chromium (does it run by hand?)")?;
        let mut tasks = JoinSet::new();
        tasks.spawn(async move { while handler.next().await.is_some() {} });
        Ok(Self { browser, tasks, _profile: profile })
    }

    /// Opens an empty tab and records the errors in its console.
    pub(crate) async fn tab(&mut self) -> Result<Tab> {
        let page = self.browser.new_page("about:blank").await.context("open a tab")?;
        page.enable_log().await.context("listen to the browser's log")?;
        let console_errors = Arc::new(Mutex::new(Vec::new()));
        let record = |console_errors: &Arc<Mutex<Vec<String>>>, text: String| {
            console_errors.lock().expect("no panic while it is locked").push(text);
        };

        let mut exceptions = page.event_listener::<EventExceptionThrown>().await?;
        let shared = Arc::clone(&console_errors);
        self.tasks.spawn(async move {
            while let Some(event) = exceptions.next().await {
                let details = &event.exception_details;
                let what = details
                    .exception
                    .as_ref()
                    .and_then(|exception| exception.description.clone())
                    .unwrap_or_else(|| details.text.clone());
                record(&shared, format!("exception: {what}"));
            }
        });
        let mut console = page.event_listener::<EventConsoleApiCalled>().await?;
        let shared = Arc::clone(&console_errors);
        self.tasks.spawn(async move {
            while let Some(event) = console.next().await {
                let error_types = [ConsoleApiCalledType::Error, ConsoleApiCalledType::Assert];
                if error_types.contains(&event.r#type) {
                    let words: Vec<String> = event
                        .args
                        .iter()
                        .filter_map(|argument| {
                            let value = argument.value.as_ref().map(ToString::to_string);
                            value.or_else(|| argument.description.clone())
                        })
                        .collect();
                    record(&shared, format!("console: {}", words.join(" ")));
                }
            }
        });
        let mut log = page.event_listener::<EventEntryAdded>().await?;
        let shared = Arc::clone(&console_errors);
        self.tasks.spawn(async move {
            while let Some(event) = log.next().await {
                if event.entry.level == LogEntryLevel::Error {
                    let place = event.entry.url.clone().unwrap_or_default();
                    record(&shared, format!("log: {} {place}", event.entry.text));
                }
            }
        });
        Ok(Tab { page, console_errors })
    }

    /// Closes the browser and waits until it has ended.
    pub(crate) async fn close(mut self) -> Result<()> {
        self.browser.close().await.context("close Chromium")?;
        self.browser.wait().await.context("wait for Chromium")?;
        self.tasks.shutdown().await;
        Ok(())
    }
}

/// A tab.
pub(crate) struct Tab {
    page: Page,
    console_errors: Arc<Mutex<Vec<String>>>,
}

impl Tab {
    /// The underlying page, for commands of the DevTools protocol.
    pub(crate) fn page(&self) -> &Page {
        &self.page
    }

    /// Opens an address and waits until the page is loaded.
    pub(crate) async fn open(&self, url: &str) -> Result<()> {
        self.page.goto(url).await.with_context(|| format!("open {url}"))?;
        Ok(())
    }

    /// Evaluates a JavaScript expression. If the result is a promise, waits for its value.
    pub(crate) async fn value(&self, expression: &str) -> Result<Value> {
        let parameters = EvaluateParams::builder()
            .expression(expression)
            .await_promise(true)
            .return_by_value(true)
            .build()
            .map_err(|error| anyhow!("ask the page: {error}"))?;
        let answer = self
            .page
            .evaluate_expression(parameters)
            .await
            .with_context(|| format!("ask the page for `{}`", shortened(expression)))?;
        Ok(answer.value().cloned().unwrap_or(Value::Null))
    }

    /// Evaluates a JavaScript expression and returns the result as text. `null` becomes an empty
    /// text.
    pub(crate) async fn text(&self, expression: &str) -> Result<String> {
        Ok(match self.value(expression).await? {
            Value::String(text) => text,
            Value::Null => String::new(),
            other => other.to_string(),
        })
    }

    /// Evaluates a JavaScript expression as a number.
    pub(crate) async fn number(&self, expression: &str) -> Result<f64> {
        let value = self.value(expression).await?;
        let number = value.as_f64().or_else(|| value.as_str()?.trim().parse().ok());
        number
            .with_context(|| format!("read `{}` as a number: it is {value}", shortened(expression)))
    }

    /// Waits until the JavaScript expression `condition` is true. Returns how long this took.
    ///
    /// `what` is the condition in words. After a timeout, the error contains `what` and the value
    /// of the expression `state`. This value shows why the condition is not true.
    pub(crate) async fn wait(
        &self,
        what: &str,
        condition: &str,
        state: &str,
        timeout: Duration,
    ) -> Result<Duration> {
        let began = Instant::now();
        loop {
            // The evaluation fails while the page loads. This counts as "not yet true".
            if self.value(condition).await.is_ok_and(|value| value == Value::Bool(true)) {
                return Ok(began.elapsed());
            }
            if began.elapsed() > timeout {
                let state = self.text(state).await.unwrap_or_else(|error| format!("{error:#}"));
                return Err(anyhow!(
                    "see within {} s that {what}; the page has: {state}; its console: {:?}",
                    timeout.as_secs(),
                    self.console_errors()
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Clicks an element with the mouse, and returns it.
    ///
    /// The page changes all the time: between finding an element and clicking it, the element can
    /// move or be replaced. So this function waits until the element stands still, and repeats a
    /// click that missed the element.
    async fn click_target(&self, target: Target<'_>) -> Result<Element> {
        const ATTEMPTS: usize = 3;
        let mut missed = anyhow!("the click went elsewhere");
        for _ in 0..ATTEMPTS {
            let clicked = async {
                let element = match target {
                    Target::Selector(selector) => self.page.find_element(selector).await?,
                    Target::XPath(path) => self.page.find_xpath(path).await?,
                };
                element.scroll_into_view().await?.call_js_fn(WAIT_AND_LISTEN, true).await?;
                element.click().await?;
                Ok::<_, CdpError>(element)
            };
            match clicked.await {
                // `clickArrived` does not exist if the click opened another page.
                Ok(element) => match self.value("window.clickArrived !== false").await {
                    Ok(Value::Bool(false)) => {}
                    _ => return Ok(element),
                },
                Err(error) => missed = anyhow::Error::from(error),
            }
        }
        Err(missed)
    }

    /// Clicks the element with this selector.
    pub(crate) async fn click(&self, selector: &str) -> Result<()> {
        let found = self.click_target(Target::Selector(selector)).await;
        found.map(drop).with_context(|| format!("click `{selector}`"))
    }

    /// Clicks the button with this text.
    pub(crate) async fn click_named(&self, name: &str) -> Result<()> {
        let path = format!("//button[normalize-space()='{name}']");
        let found = self.click_target(Target::XPath(&path)).await;
        found.map(drop).with_context(|| format!("click the button `{name}`"))
    }

    /// Clicks the element that shows this text.
    pub(crate) async fn click_text(&self, text: &str) -> Result<()> {
        let path = format!("//*[text()='{text}']");
        let found = self.click_target(Target::XPath(&path)).await;
        found.map(drop).with_context(|| format!("click the text `{text}`"))
    }

    /// Presses a key, wherever the focus is.
    pub(crate) async fn press_key(&self, key: &str) -> Result<()> {
        let pressed = async {
            self.page.find_element("html").await?.press_key(key).await?;
            anyhow::Ok(())
        };
        match pressed.await {
            // The key can open another page before it is released.
            Err(_) if key == "Enter" => Ok(()),
            pressed => pressed.with_context(|| format!("press `{key}`")),
        }
    }

    /// Focuses an element and presses a key.
    pub(crate) async fn press(&self, selector: &str, key: &str) -> Result<()> {
        let pressed = async {
            self.page.find_element(selector).await?.focus().await?.press_key(key).await?;
            anyhow::Ok(())
        };
        pressed.await.with_context(|| format!("press {key} on `{selector}`"))
    }

    /// Clicks a field, types a text and presses Enter.
    pub(crate) async fn enter(&self, selector: &str, text: &str) -> Result<()> {
        let entered = async {
            let field = self.click_target(Target::Selector(selector)).await?;
            field.type_str(text).await?.press_key("Enter").await?;
            anyhow::Ok(())
        };
        entered.await.with_context(|| format!("type into `{selector}`"))
    }

    /// Sets the window's size, the colour scheme and the preference for reduced motion.
    pub(crate) async fn set_appearance(&self, appearance: Appearance) -> Result<()> {
        let Appearance { width, height, mobile, dark, reduced_motion } = appearance;
        let size = SetDeviceMetricsOverrideParams::new(width, height, 1.0, mobile);
        self.page.execute(size).await.context("set the window's size")?;
        let feature = |name: &str, value: &str| MediaFeature {
            name: name.to_owned(),
            value: value.to_owned(),
        };
        let media = SetEmulatedMediaParams::builder()
            .features([
                feature("prefers-color-scheme", if dark { "dark" } else { "light" }),
                feature(
                    "prefers-reduced-motion",
                    if reduced_motion { "reduce" } else { "no-preference" },
                ),
            ])
            .build();
        self.page.execute(media).await.context("set the user's preferences")?;
        Ok(())
    }

    /// Saves a screenshot of the window.
    pub(crate) async fn screenshot(&self, path: &Path) -> Result<()> {
        self.page
            .save_screenshot(ScreenshotParams::builder().build(), path)
            .await
            .with_context(|| format!("write {}", path.display()))?;
        Ok(())
    }

    /// All errors in the console so far.
    pub(crate) fn console_errors(&self) -> Vec<String> {
        self.console_errors.lock().expect("no panic while it is locked").clone()
    }

    /// Fails if there are errors in the console.
    pub(crate) fn ensure_no_console_errors(&self) -> Result<()> {
        let console_errors = self.console_errors();
        ensure!(
            console_errors.is_empty(),
            "keep the console free of errors: it has {}: {}",
            console_errors.len(),
            console_errors.join("; ")
        );
        Ok(())
    }
}

/// The window's size in CSS pixels, and the user's preferences.
#[derive(Clone, Copy)]
pub(crate) struct Appearance {
    pub(crate) width: i64,
    pub(crate) height: i64,
    pub(crate) mobile: bool,
    pub(crate) dark: bool,
    pub(crate) reduced_motion: bool,
}

impl Appearance {
    /// A desktop window in light colours.
    pub(crate) const DESKTOP: Self =
        Self { width: 1440, height: 900, mobile: false, dark: false, reduced_motion: false };
}

fn shortened(expression: &str) -> String {
    expression.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(100).collect()
}
