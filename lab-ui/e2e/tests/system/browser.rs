//! Controls a Chromium with an empty profile, and records all errors of each tab's console.
//!
//! Error texts complete the sentence "failed to …".

use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::{Process, TIMEOUT, eventually};

use crate::devtools::DevTools;

/// The polling interval for conditions.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// No window, no GPU, no network traffic except with the lab, and no slower timers in a hidden tab.
const FLAGS: &str = "--headless --window-size=1440,900 --hide-scrollbars --lang=en-US \
    --remote-debugging-port=0 --disable-gpu --disable-quic --no-first-run \
    --disable-background-networking --disable-component-update --disable-sync \
    --disable-extensions --disable-component-extensions-with-background-pages \
    --disable-default-apps --disable-dev-shm-usage --disable-background-timer-throttling \
    --disable-backgrounding-occluded-windows --disable-renderer-backgrounding \
    --disable-ipc-flooding-protection --disable-hang-monitor --force-color-profile=srgb \
    --password-store=basic --use-mock-keychain";

/// Pages that Chromium loads for its own window, which nearly doubles the time of its start.
const UNUSED_FEATURES: &str = "--disable-features=InitialWebUI,PreloadTopChromeWebUI,\
    WebUIOmniboxPopup,WebUIOmniboxAimPopup,SpareRendererForSitePerProcess";

/// Gives the page about 15 frames a second, as on a slow device: without a GPU, 60 need a whole
/// core. The dots and timers of the picture would ask for each frame, so they do not glide. The long
/// checks, which measure times, get all frames.
const FEW_FRAMES: &str = "{
    const still = new CSSStyleSheet();
    still.replaceSync(`.letter.is-passing { animation-play-state: paused !important; }
        .timer circle { transition: none !important; }`);
    document.adoptedStyleSheets.push(still);
    const [request, cancelled] = [requestAnimationFrame.bind(window), new Set()];
    window.requestBrowserFrame = request;
    window.cancelAnimationFrame = id => cancelled.add(id);
    window.requestAnimationFrame = draw => {
        const id = setTimeout(() => request(time => cancelled.delete(id) || draw(time)), 50);
        return id;
    };
}";

/// Keeps the ids of the timers without a delay that have not run yet in `dueTimers`. Yew continues
/// long work in such a timer.
const DUE_TIMERS: &str = "{
    const [later, clear] = [setTimeout.bind(window), clearTimeout.bind(window)];
    const due = window.dueTimers = new Set();
    window.clearTimeout = id => { due.delete(id); clear(id); };
    window.setTimeout = (call, millis, ...rest) => {
        if (millis !== 0) return later(call, millis, ...rest);
        const id = later(() => { due.delete(id); call(...rest); });
        due.add(id);
        return id;
    };
}";

/// Chooses slow motion only on request, so that the picture shows the present after a fault. An empty
/// page has no storage.
const NO_SLOW_MOTION: &str = "try { localStorage['raftlab.slow-motion'] ??= 'asked'; } catch {}";

/// Takes [`NO_SLOW_MOTION`] back.
const SLOW_MOTION: &str = "try { localStorage.removeItem('raftlab.slow-motion'); } catch {}";

/// Waits until the page has rendered all that it has begun.
const RENDERED: &str = "(async () => {
    while (window.dueTimers?.size) await new Promise(done => setTimeout(done, 1));
})()";

/// Waits until the page has measured its parts and rendered the result, and then for the end of all
/// motions that have one.
const SETTLED: &str = "(async () => {
    for (const _ of [1, 2]) {
        await new Promise(requestAnimationFrame);
        do await new Promise(done => setTimeout(done, 1)); while (window.dueTimers?.size);
    }
    const ending = document.getAnimations().filter(it => it.effect.getTiming().iterations === 1);
    await Promise.allSettled(ending.map(it => it.finished));
})()";

/// Scrolls to an element that is cut off or covered, and waits until it has not moved for two frames,
/// but not longer than 30 frames. Returns its middle, and sets `clickArrived` to `false`. A click on
/// the element sets it to `true`.
const PREPARE_CLICK: &str = "async element => {
    const seen = await new Promise(done => new IntersectionObserver(([entry], observer) => {
        observer.disconnect();
        done(entry.intersectionRatio);
    }).observe(element));
    const { x, y, width, height } = element.getBoundingClientRect();
    const isCovered = !element.contains(document.elementFromPoint(x + width / 2, y + height / 2));
    if (seen < 1 || isCovered) element.scrollIntoView({ block: 'center', inline: 'center', behavior: 'instant' });
    const place = () => JSON.stringify(element.getBoundingClientRect());
    const frame = () => new Promise(window.requestBrowserFrame ?? requestAnimationFrame);
    for (let frames = 0, before = ''; frames < 30 && before !== place(); frames += 2) {
        before = place();
        await frame();
        await frame();
    }
    window.clickArrived = false;
    const arrived = () => { window.clickArrived = true; };
    element.addEventListener('click', arrived, { capture: true, once: true });
    const box = [...element.getClientRects()].find(box => box.width * box.height > 1);
    if (!box) throw new Error('the element is not visible');
    return [box.x + box.width / 2, box.y + box.height / 2];
}";

/// A browser. [`Chromium::close`] closes it. If this value is dropped, the browser is killed.
pub(crate) struct Chromium {
    process: Process,
    devtools: DevTools,
    /// `ws://127.0.0.1:PORT/devtools`.
    url: String,
    _profile: TempDir,
}

impl Chromium {
    /// Starts the browser with an empty profile.
    pub(crate) async fn start(program: &Path) -> Result<Self> {
        let profile = tempfile::tempdir().context("make a browser profile")?;
        let mut command = Command::new(program);
        command.args(FLAGS.split(' ')).arg(format!("--user-data-dir={}", profile.path().display()));
        // Chromium's sandbox refuses to run as root.
        command.args(rustix::process::geteuid().is_root().then_some("--no-sandbox"));
        let process = Process::start(command.args([UNUSED_FEATURES, "--no-startup-window"]));
        let browser = eventually("Chromium's address", async || {
            let output = process.output();
            Some(output.split_once("DevTools listening on ")?.1.split_once('\n')?.0.to_owned())
        })
        .await;
        let devtools = DevTools::connect(&browser, |_, _| {}).await?;
        let url = browser.split("/browser/").next().unwrap_or_default().to_owned();
        Ok(Self { process, devtools, url, _profile: profile })
    }

    /// Opens an empty tab and records the errors in its console.
    pub(crate) async fn tab(&mut self) -> Result<Tab> {
        let tab =
            self.devtools.call("Target.createTarget", json!({ "url": "about:blank" })).await?;
        let id = tab["targetId"].as_str().context("open a tab")?;
        let console_errors = Arc::new(Mutex::new(Vec::new()));
        let errors = Arc::clone(&console_errors);
        let record = move |event: &str, details: &Value| {
            errors
                .lock()
                .expect("no panic while it is locked")
                .extend(console_error(event, details));
        };
        let devtools = DevTools::connect(&format!("{}/page/{id}", self.url), record).await?;
        for events in ["Page.enable", "Runtime.enable", "Log.enable"] {
            devtools.call(events, json!({})).await?;
        }
        let tab = Tab { devtools, console_errors };
        if std::env::var_os("RAFTLAB_LONG").is_none() {
            tab.run_in_each_page(&format!("{FEW_FRAMES}{DUE_TIMERS}")).await?;
        }
        tab.run_in_each_page(NO_SLOW_MOTION).await?;
        Ok(tab)
    }

    /// Closes the browser and waits until it has ended.
    pub(crate) async fn close(mut self) -> Result<()> {
        // The browser can end before it has answered.
        self.devtools.call("Browser.close", json!({})).await.ok();
        eventually("the end of Chromium", async || !self.process.is_running()).await;
        Ok(())
    }
}

/// Returns the text of an event if the console shows it as an error.
fn console_error(event: &str, details: &Value) -> Option<String> {
    match event {
        "Runtime.exceptionThrown" => Some(exception(&details["exceptionDetails"])),
        "Runtime.consoleAPICalled" if details["type"] == "error" || details["type"] == "assert" => {
            Some(format!("console: {}", details["args"]))
        }
        "Log.entryAdded" if details["entry"]["level"] == "error" => {
            Some(format!("log: {} {}", details["entry"]["text"], details["entry"]["url"]))
        }
        _ => None,
    }
}

fn exception(details: &Value) -> String {
    let text = details["exception"]["description"].as_str().or(details["text"].as_str());
    format!("exception: {}", text.unwrap_or_default())
}

/// The events of pressing and releasing a key. `key` is a character or a name such as `Enter`.
fn key_events(key: &str) -> Result<[Value; 2]> {
    let (code, text) = match (key, key.as_bytes()) {
        ("Tab", _) => (9, ""),
        ("Enter", _) => (13, "\r"),
        ("Escape", _) => (27, ""),
        ("ArrowRight", _) => (39, ""),
        (_, [letter]) if letter.is_ascii_alphanumeric() || *letter == b' ' => {
            (letter.to_ascii_uppercase(), key)
        }
        _ if key.chars().count() == 1 => (0, key),
        _ => bail!("find the code of the key `{key}`"),
    };
    let down = if text.is_empty() { "rawKeyDown" } else { "keyDown" };
    Ok([(down, text), ("keyUp", "")].map(
        |(kind, text)| json!({ "type": kind, "key": key, "windowsVirtualKeyCode": code, "text": text }),
    ))
}

/// A tab.
pub(crate) struct Tab {
    devtools: DevTools,
    console_errors: Arc<Mutex<Vec<String>>>,
}

impl Tab {
    /// Sends a command of the DevTools protocol, and returns its result.
    pub(crate) async fn call(&self, method: &str, parameters: Value) -> Result<Value> {
        self.devtools.call(method, parameters).await
    }

    /// Runs a script in each page that is loaded from now on, before the page's own scripts.
    pub(crate) async fn run_in_each_page(&self, source: &str) -> Result<()> {
        let script = json!({ "source": source });
        self.call("Page.addScriptToEvaluateOnNewDocument", script).await.map(drop)
    }

    /// Lets the pages that are loaded from now on play slow motion by themselves, as for a new user.
    pub(crate) async fn allow_slow_motion(&self) -> Result<()> {
        self.run_in_each_page(SLOW_MOTION).await
    }

    /// Opens an address and waits until the page is loaded.
    pub(crate) async fn open(&self, url: &str) -> Result<()> {
        self.value("window.isOldPage = true").await?;
        let answer = self.call("Page.navigate", json!({ "url": url })).await?;
        ensure!(answer["errorText"].is_null(), "open {url}: {}", answer["errorText"]);
        // An address that differs only in its fragment loads nothing.
        if answer["loaderId"].is_null() { Ok(()) } else { self.wait_for_new_page().await }
    }

    /// Loads the page again.
    pub(crate) async fn reload(&self) -> Result<()> {
        self.value("window.isOldPage = true").await?;
        self.call("Page.reload", json!({})).await?;
        self.wait_for_new_page().await
    }

    async fn wait_for_new_page(&self) -> Result<()> {
        let is_loaded = "!window.isOldPage && document.readyState === 'complete'";
        self.wait("the page is loaded", is_loaded, "location.href", TIMEOUT).await.map(drop)
    }

    /// Evaluates a JavaScript expression. If the result is a promise, waits for its value.
    pub(crate) async fn value(&self, expression: &str) -> Result<Value> {
        let asked = || format!("ask the page for `{}`", shortened(expression));
        let question =
            json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let mut answer = self.call("Runtime.evaluate", question).await.with_context(asked)?;
        match answer.get("exceptionDetails") {
            Some(details) => bail!("{}: {}", asked(), exception(details)),
            None => Ok(answer["result"]["value"].take()),
        }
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

    /// Clicks the element that a JavaScript expression finds, with the mouse.
    ///
    /// The page changes all the time: between finding an element and clicking it, the element can
    /// move or be replaced. So this function waits until the element stands still, and repeats a
    /// click that missed the element.
    async fn click_element(&self, element: &str) -> Result<()> {
        const ATTEMPTS: usize = 3;
        let mut missed = anyhow!("the click went elsewhere");
        for _ in 0..ATTEMPTS {
            let middle = match self.value(&format!("({PREPARE_CLICK})({element})")).await {
                Ok(middle) => middle,
                Err(error) => {
                    missed = error;
                    continue;
                }
            };
            let events =
                [("mouseMoved", "none"), ("mousePressed", "left"), ("mouseReleased", "left")];
            let events = events.map(|(kind, button)| {
                json!({ "type": kind, "x": middle[0], "y": middle[1], "button": button, "clickCount": 1 })
            });
            self.input("Input.dispatchMouseEvent", events).await?;
            // `clickArrived` does not exist if the click opened another page.
            if !self.value("window.clickArrived").await.is_ok_and(|arrived| arrived == false) {
                return Ok(());
            }
        }
        Err(missed)
    }

    /// Sends events in their order, and waits until the page has handled them.
    async fn input(&self, method: &str, events: impl IntoIterator<Item = Value>) -> Result<()> {
        let mut answers = Vec::new();
        for event in events {
            answers.push(self.devtools.send(method, event).await?);
        }
        try_join_all(answers).await?;
        // This fails if the input has opened another page.
        self.value(RENDERED).await.ok();
        Ok(())
    }

    /// Clicks the element with this selector.
    pub(crate) async fn click(&self, selector: &str) -> Result<()> {
        let element = format!("document.querySelector({})", json!(selector));
        self.click_element(&element).await.with_context(|| format!("click `{selector}`"))
    }

    /// Clicks the first visible button with this text.
    pub(crate) async fn click_named(&self, name: &str) -> Result<()> {
        self.click_path(&format!("//button[normalize-space()='{name}']")).await
    }

    /// Clicks the element that shows this text.
    pub(crate) async fn click_text(&self, text: &str) -> Result<()> {
        self.click_path(&format!("//*[text()='{text}']")).await
    }

    async fn click_path(&self, path: &str) -> Result<()> {
        let element = format!(
            "(all => Array.from({{ length: all.snapshotLength }}, (_, at) => all.snapshotItem(at)))\
             (document.evaluate({}, document, null, XPathResult.ORDERED_NODE_SNAPSHOT_TYPE))\
             .find(element => element.checkVisibility())",
            json!(path)
        );
        self.click_element(&element).await.with_context(|| format!("click `{path}`"))
    }

    /// Presses a key, wherever the focus is.
    pub(crate) async fn press_key(&self, key: &str) -> Result<()> {
        let pressed = self.input("Input.dispatchKeyEvent", key_events(key)?).await;
        pressed.with_context(|| format!("press `{key}`"))
    }

    /// Focuses an element and presses a key.
    pub(crate) async fn press(&self, selector: &str, key: &str) -> Result<()> {
        self.value(&format!("document.querySelector({}).focus()", json!(selector))).await?;
        self.press_key(key).await
    }

    /// Clicks a field, types a text and presses Enter.
    pub(crate) async fn enter(&self, selector: &str, text: &str) -> Result<()> {
        self.click(selector).await?;
        let keys = text.chars().map(|key| key_events(&key.to_string()));
        let events = keys.collect::<Result<Vec<_>>>()?.into_iter().flatten();
        self.input("Input.dispatchKeyEvent", events).await?;
        self.press_key("Enter").await
    }

    /// Sets the window's size, the colour scheme and the preference for reduced motion.
    pub(crate) async fn set_appearance(&self, appearance: Appearance) -> Result<()> {
        let Appearance { width, height, mobile, dark, reduced_motion } = appearance;
        let size =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": mobile });
        self.call("Emulation.setDeviceMetricsOverride", size).await?;
        let motion = if reduced_motion { "reduce" } else { "no-preference" };
        let features = json!([
            { "name": "prefers-color-scheme", "value": if dark { "dark" } else { "light" } },
            { "name": "prefers-reduced-motion", "value": motion },
        ]);
        self.call("Emulation.setEmulatedMedia", json!({ "features": features })).await.map(drop)
    }

    /// Waits until the members stand at their places, such as after a change of the window.
    pub(crate) async fn wait_until_still(&self) -> Result<()> {
        self.value(SETTLED).await.map(drop)
    }

    /// Saves a screenshot of the window.
    pub(crate) async fn screenshot(&self, path: &Path) -> Result<()> {
        self.call("Page.bringToFront", json!({})).await?;
        let answer =
            self.call("Page.captureScreenshot", json!({ "optimizeForSpeed": true })).await?;
        let picture = BASE64_STANDARD.decode(answer["data"].as_str().context("get a picture")?)?;
        std::fs::write(path, picture).with_context(|| format!("write {}", path.display()))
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

    /// The page inside the browser's window on a screen of 1440x900.
    pub(crate) const LAPTOP: Self = Self { height: 789, ..Self::DESKTOP };

    /// A phone in light colours.
    pub(crate) const PHONE: Self = Self { width: 390, height: 844, mobile: true, ..Self::DESKTOP };
}

fn shortened(expression: &str) -> String {
    expression.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(100).collect()
}
