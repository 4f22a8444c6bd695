// Copies of the simulated lab's whole WebAssembly memory.
//
// A running member cannot be cloned, but the memory that contains it can. To return to an earlier
// moment, the worker restores the last copy before that moment, and simulates the rest again.
//
// A copy is a list of blocks. It shares each unchanged block with the previous copy.

const BLOCK_WORDS = 1024;
const BLOCK_BYTES = BLOCK_WORDS * 4;
const WASM_PAGE_BYTES = 65536;

// The content of new memory. It does not count towards the limit.
const ZEROS = { words: new Int32Array(BLOCK_WORDS), users: Infinity };

export class Copies {
  // Oldest first. Each is `{ position, blocks }`.
  all = [];
  // Size of the blocks of all copies.
  bytes = 0;
  // Blocks of the copy that was saved or restored last.
  #previous = [];
  #maxBytes;

  constructor(maxBytes) {
    this.#maxBytes = maxBytes;
  }

  // Adds a copy. Drops the oldest copies if all together are too large.
  save(memory, position) {
    const words = new Int32Array(memory.buffer);
    const blocks = [];
    for (let at = 0; at < words.length; at += BLOCK_WORDS) {
      let block = this.#previous[blocks.length] ?? ZEROS;
      if (!isUnchanged(block.words, words, at)) {
        block = { words: words.slice(at, at + BLOCK_WORDS), users: 0 };
      }
      if (block.users++ === 0) this.bytes += BLOCK_BYTES;
      blocks.push(block);
    }
    this.all.push({ position, blocks });
    this.#previous = blocks;
    while (this.bytes > this.#maxBytes && this.all.length > 1) {
      for (const block of this.all.shift().blocks) {
        if (--block.users === 0) this.bytes -= BLOCK_BYTES;
      }
    }
  }

  // Writes a copy into the memory of a new instance of the module.
  restore({ blocks }, memory) {
    memory.grow((blocks.length * BLOCK_BYTES - memory.buffer.byteLength) / WASM_PAGE_BYTES);
    const words = new Int32Array(memory.buffer);
    blocks.forEach((block, index) => words.set(block.words, index * BLOCK_WORDS));
    this.#previous = blocks;
  }
}

function isUnchanged(block, words, at) {
  for (let index = 0; index < BLOCK_WORDS; index++) {
    if (block[index] !== words[at + index]) return false;
  }
  return true;
}
