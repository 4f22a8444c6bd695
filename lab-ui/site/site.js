// Runs on every page of the folder that `cargo site` writes. It starts the labs in the book's text,
// and the service worker that keeps the folder for visits without a network.

// Time before the service worker starts. Its downloads must not delay the first picture.
const OFFLINE_DELAY_MILLIS = 2000;

const root = document.documentElement;
root.toggleAttribute("data-embed", new URLSearchParams(location.hash.slice(1)).has("embed"));

// A lab needs processor time, so it starts only when its button is pressed. A second press ends it.
for (const box of document.querySelectorAll(".live-lab")) {
  const button = box.querySelector("button");
  const startText = button.textContent;
  const frame = document.createElement("iframe");
  frame.title = "A simulated lab";
  frame.src = `${box.querySelector("a").href}&embed`;
  button.addEventListener("click", () => {
    if (frame.isConnected) frame.remove();
    else box.append(frame);
    button.textContent = frame.isConnected ? "End this lab" : startText;
    box.scrollIntoView({ block: "nearest" });
  });
}

setTimeout(async () => {
  try {
    await navigator.serviceWorker.register(new URL("offline.js", import.meta.url));
  } catch {
    // Browsers allow service workers only with HTTPS or on localhost. The pages work without one.
  }
}, OFFLINE_DELAY_MILLIS);
