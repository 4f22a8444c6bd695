// Does what a browser's translation does: replaces each text node, now and later, by two nested
// <font> elements. The "translation" is the same text between « and ».
(() => {
  const replace = () => {
    const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    const nodes = [];
    while (walker.nextNode()) nodes.push(walker.currentNode);
    for (const node of nodes) {
      if (!node.data.trim() || node.parentElement.closest("font, [translate=no]")) continue;
      const font = document.createElement("font");
      font.appendChild(document.createElement("font")).textContent = `«${node.data}»`;
      node.replaceWith(font);
    }
  };
  replace();
  setInterval(replace, 50);
})()
