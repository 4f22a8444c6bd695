// The browser's side of `language.rs`: chooses the language, and translates the document.
//
// Yew renders English. An observer translates each new text before it is painted, and changes only
// the value of its node. Yew compares with its own copy of the text, so it does not notice this.
// The observer skips elements with `translate="no"`, and those that have a `lang` of their own.

const KEY = "raftlab.language";
const ATTRIBUTES = ["aria-label", "aria-valuetext", "title", "placeholder", "alt"];
const SKIPPED = "[translate=no], body [lang], noscript, textarea";

const root = document.documentElement;
const url = (name) => new URL(`language/${name}`, document.baseURI);
const load = async (name) => (await fetch(url(name))).json();

// The English text and its translation, for each text node and attribute that was changed.
const changed = new WeakMap();

// The texts that had no translation, for tests and translators.
const missing = (window.raftlabMissing = new Set());

let catalog;
let glossary;
let replaced;
let wanted;

export const translate = (text) => (catalog ? catalog.translate(text) : text);

export const markWords = (text) => (glossary ? glossary.mark(text) : text);

export const shownLanguage = () => root.lang;

function translateValue(node, element) {
  const last = changed.get(node);
  const english = last?.shown === node.nodeValue ? last.english : node.nodeValue;
  const shown = !element?.isConnected || element.closest(SKIPPED) ? english : translate(english);
  if (shown === node.nodeValue) return;
  changed.set(node, { english, shown });
  node.nodeValue = shown;
}

function translateAttribute(element, name) {
  const attribute = element.getAttributeNode(name);
  // The label of a field is translated even if its content is not.
  if (attribute) translateValue(attribute, element.parentElement);
}

function translateTree(node) {
  if (node.nodeType === Node.TEXT_NODE) return translateValue(node, node.parentElement);
  if (node.nodeType !== Node.ELEMENT_NODE || node.localName === "font") return;
  for (const name of ATTRIBUTES) translateAttribute(node, name);
  node.childNodes.forEach(translateTree);
}

const observer = new MutationObserver((records) => {
  // Only a browser's translation creates <font> elements.
  if (records.some((record) => record.addedNodes[0]?.localName === "font") || replaced?.isUsed) {
    replaced?.mend(records);
    observe();
  }
  for (const { type, target, addedNodes, attributeName } of catalog ? records : []) {
    if (type === "attributes") translateAttribute(target, attributeName);
    else if (type === "characterData") translateTree(target);
    else addedNodes.forEach(translateTree);
  }
  // These are the changes of this function.
  observer.takeRecords();
});

// An English page observes only new nodes.
function observe() {
  const texts = catalog || replaced?.isUsed ? { characterData: true } : {};
  const attributes = catalog ? { attributeFilter: ATTRIBUTES } : {};
  observer.observe(document.body, { subtree: true, childList: true, ...texts, ...attributes });
}

async function loadCatalog(code) {
  const [{ Catalog }, pairs] = await Promise.all([import(url("catalog.js")), load(`${code}.json`)]);
  return new Catalog(pairs, code, missing);
}

// Shows a language. If its file cannot be loaded, the page stays as it is.
async function show(code) {
  wanted = code;
  try {
    const loaded = code === "en" ? undefined : await loadCatalog(code);
    if (wanted === code) [catalog, root.lang] = [loaded, code];
  } catch (error) {
    console.warn(`The language ${code} could not be loaded: ${error}`);
  }
  await helpers;
  glossary?.setLanguage(translate);
  observe();
  translateTree(document.body);
}

// These load while the wasm does. The page works without them.
const helpers = Promise.allSettled([
  import(url("replaced.js")).then((module) => (replaced = module)),
  Promise.all([import(url("glossary.js")), load("glossary.json")]).then(
    ([{ Glossary }, words]) => (glossary = new Glossary(words)),
  ),
]);

export function startLanguage(codes) {
  const wishes = [new URLSearchParams(location.search).get("lang")];
  try {
    wishes.push(localStorage.getItem(KEY));
  } catch {
    // If the browser forbids the storage, its own languages are used.
  }
  wishes.push(...navigator.languages);
  const bare = wishes.map((wish) => wish?.toLowerCase().split("-")[0]);
  return show(bare.find((code) => codes.split(" ").includes(code)) ?? "en");
}

export function chooseLanguage(code) {
  try {
    // After a reload, the address would win over the choice.
    const address = new URL(location);
    address.searchParams.delete("lang");
    history.replaceState(history.state, "", address);
    localStorage.setItem(KEY, code);
  } catch {
    // The choice is not saved.
  }
  return show(code);
}
