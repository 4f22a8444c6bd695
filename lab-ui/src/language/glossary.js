// Finds the words of the glossary in a text, and shows the definition of a marked word.
//
// `view/marks.rs` renders each word as an element of the class `word`. The definition is one box
// outside all panels, so no panel cuts it off. It is a live region, so screen readers speak it.

// More marks in one text would disturb the reader.
const MAX_WORDS = 3;

// Stands before and after each marked word. `view/marks.rs` has the same character.
const MARK = "\u001f";

// Distance of the box from the word and from the window's edge, in pixels.
const GAP = 6;

export class Glossary {
  #words;
  #box = document.createElement("div");
  #entries = [];
  #shown;
  #hint;
  #frame;

  // `words` has the forms and the definition of each word, common words first.
  constructor(words) {
    this.#words = words;
    this.#box.id = "definition";
    this.#box.setAttribute("role", "status");
    const wordOf = (event) => event.target.closest?.(".word");
    const follow = (event) => {
      if (wordOf(event)) this.#show(wordOf(event), event.type === "focusin");
      else if (!this.#box.contains(event.target)) this.#hide();
    };
    addEventListener("focusin", follow);
    addEventListener("click", follow);
    addEventListener("pointerover", (event) => {
      // A word with the focus keeps its definition while the pointer is on no other word.
      if (wordOf(event) || this.#shown !== document.activeElement) follow(event);
    });
    addEventListener("keydown", (event) => this.#onKey(event, wordOf(event)), true);
  }

  setLanguage(translate) {
    this.#hide();
    this.#hint = translate("Arrow keys: other words. Escape: close.");
    this.#entries = this.#words.map(([forms, definition]) => {
      const list = translate(forms).replace(/^.*?: /, "").split(", ");
      list.sort((a, b) => b.length - a.length);
      // `term 3` has a mark of its own.
      const pattern = new RegExp(`(?<![\\p{L}\\d_/.-])(?:${list.join("|")})(?![\\p{L}\\d_/-]| \\d+\\b(?<=term \\d+))`, "iu");
      return { pattern, definition: translate(definition) };
    });
  }

  // Marks the first use of the least common words, outside code.
  mark(text) {
    this.#attach();
    const plain = text.replace(/`[^`]*`/g, (code) => " ".repeat(code.length));
    const found = this.#entries.map(({ pattern }) => pattern.exec(plain)).filter(Boolean);
    for (const { 0: word, index } of found.slice(-MAX_WORDS).sort((a, b) => b.index - a.index)) {
      text = text.slice(0, index) + MARK + word + MARK + text.slice(index + word.length);
    }
    return text;
  }

  #onKey(event, word) {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    if (event.key === "Escape" && this.#shown) this.#hide();
    else if (word && (event.key === "Enter" || event.key === " ")) {
      if (this.#shown === word) this.#hide();
      else this.#show(word, true);
    } else if (word && step) {
      const all = [...document.querySelectorAll(".word")];
      all.at((all.indexOf(word) + step) % all.length).focus();
    } else return;
    // The page has shortcuts on the same keys.
    event.preventDefault();
    event.stopPropagation();
  }

  #show(word, hasFocus) {
    if (this.#shown === word) return;
    // A browser's translation changes the word, but not the attribute.
    const entry = this.#entries.findLast(({ pattern }) => pattern.test(word.dataset.word));
    if (!entry) return;
    this.#shown = word;
    const text = document.createElement("p");
    text.lang = document.documentElement.lang;
    text.textContent = entry.definition;
    if (hasFocus && word.matches(":focus-visible")) {
      text.appendChild(document.createElement("small")).textContent = this.#hint;
    }
    this.#box.replaceChildren(text);
    cancelAnimationFrame(this.#frame);
    this.#follow();
  }

  // Keeps the box beside its word, which can move or disappear in any frame.
  #follow() {
    if (!this.#shown?.isConnected) return this.#hide();
    const word = this.#shown.getBoundingClientRect();
    const { offsetWidth: width, offsetHeight: height, style } = this.#box;
    // Above the word, the box does not cover the buttons that follow a text.
    const fitsAbove = word.top >= height;
    const right = document.documentElement.clientWidth - GAP;
    style.left = `${Math.max(GAP, Math.min(word.left, right - width))}px`;
    style.top = `${fitsAbove ? word.top - height : word.bottom}px`;
    this.#frame = requestAnimationFrame(() => this.#follow());
  }

  // A live region must be in the document before its first text. Yew empties the body at its start.
  #attach() {
    if (!this.#box.isConnected) document.body.append(this.#box);
  }

  #hide() {
    if (!this.#shown) return;
    this.#shown = undefined;
    this.#box.replaceChildren();
  }
}
