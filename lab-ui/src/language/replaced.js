// Keeps the page working while the browser translates it.
//
// A browser replaces text nodes by <font> elements. Yew still holds the text nodes: it would update
// nodes that are not shown, and fail when it removes one or inserts before one. So each replaced
// node is put back, empty. When Yew changes the children of an element, the <font> elements in it
// are removed and its texts are restored. The browser then translates them again.

export let isUsed = false;

// For each translated element: its own children in order, and the text of each emptied node.
const translated = new WeakMap();

const isFont = (node) => node.localName === "font";

// Handles the records of a mutation observer.
export function mend(records) {
  isUsed = true;
  const byParent = new Map();
  for (const record of records) {
    const { type, target } = record;
    const parent = type === "childList" ? target : type === "characterData" && target.parentNode;
    if (!parent || parent.closest?.("font")) continue;
    if (!byParent.has(parent)) byParent.set(parent, []);
    byParent.get(parent).push(record);
  }
  for (const [parent, changes] of byParent) {
    if (changes.some((change) => [...change.addedNodes].some(isFont))) putBack(parent, changes);
    else if (translated.has(parent)) restore(parent, changes);
  }
}

// Returns the children that an element had before the changes.
function childrenBefore(parent, changes) {
  let children = [...parent.childNodes];
  for (const { addedNodes, removedNodes, previousSibling } of [...changes].reverse()) {
    children = children.filter((child) => ![...addedNodes].includes(child));
    children.splice(children.indexOf(previousSibling) + 1, 0, ...removedNodes);
  }
  return children.filter((child) => !isFont(child));
}

function putBack(parent, changes) {
  const earlier = translated.get(parent);
  const children = earlier?.children ?? childrenBefore(parent, changes);
  const texts = earlier?.texts ?? new Map();
  let next = null;
  for (const child of [...children].reverse()) {
    if (!child.parentNode && child.nodeType === Node.TEXT_NODE) {
      if (!texts.has(child)) texts.set(child, child.data);
      child.data = "";
      parent.insertBefore(child, next);
    }
    if (child.parentNode === parent) next = child;
  }
  translated.set(parent, { children, texts });
}

function restore(parent, changes) {
  const { children, texts } = translated.get(parent);
  translated.delete(parent);
  [...parent.children].filter(isFont).forEach((font) => font.remove());
  // If the browser has removed its translation, it may have added copies of the texts.
  const isUndone = changes.some((change) => [...change.removedNodes].some(isFont));
  const added = changes.flatMap((change) => [...change.addedNodes]);
  if (isUndone) added.filter((node) => !children.includes(node)).forEach((node) => node.remove());
  for (const [node, text] of texts) {
    if (!changes.some((change) => change.target === node)) node.data = text;
  }
  // A translation can have another order of words, and so of elements.
  const isSame = isUndone || changes.every((change) => change.type !== "childList");
  if (isSame && children.some((child, index) => child !== parent.childNodes[index])) {
    parent.append(...children);
  }
}
