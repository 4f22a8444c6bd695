// Copies of the simulated lab's whole WebAssembly memory.
//
// A running member cannot be cloned, but the memory that contains it can. To return to an earlier
// moment, the worker restores the last copy before that moment, and simulates the rest again.
//
// A copy is a list of blocks. They are compressed later, one at a time, so that the compression
// does not block the lab for long.

const BLOCK_BYTES = 1024 * 1024;
const WASM_PAGE_BYTES = 65536;

export class Copies {
  // Oldest first. The first `compressed` blocks of a copy are compressed.
  all = [];
  #maxBytes;

  constructor(maxBytes) {
    this.#maxBytes = maxBytes;
  }

  // Adds a copy. Drops the oldest copies if all together are too large.
  save({ buffer }, position) {
    if (buffer.byteLength > this.#maxBytes) return;
    while (this.#bytes() + buffer.byteLength > this.#maxBytes) this.all.shift();
    const blocks = [];
    for (let at = 0; at < buffer.byteLength; at += BLOCK_BYTES) {
      blocks.push(buffer.slice(at, at + BLOCK_BYTES));
    }
    this.all.push({ position, blocks, compressed: 0, memoryBytes: buffer.byteLength });
  }

  // Compresses one more block of each copy.
  async compressMore() {
    for (const copy of this.all.filter((copy) => copy.compressed < copy.blocks.length)) {
      const block = copy.blocks[copy.compressed];
      copy.blocks[copy.compressed++] = await pipe(block, new CompressionStream("deflate"));
    }
  }

  #bytes() {
    return this.all.flatMap((copy) => copy.blocks).reduce((sum, block) => sum + block.byteLength, 0);
  }
}

// Writes a copy into the memory of a new instance of the module.
export async function restore({ blocks, compressed, memoryBytes }, memory) {
  memory.grow((memoryBytes - memory.buffer.byteLength) / WASM_PAGE_BYTES);
  for (const [index, block] of blocks.entries()) {
    const plain = index < compressed ? await pipe(block, new DecompressionStream("deflate")) : block;
    new Uint8Array(memory.buffer).set(new Uint8Array(plain), index * BLOCK_BYTES);
  }
}

function pipe(bytes, stream) {
  return new Response(new Response(bytes).body.pipeThrough(stream)).arrayBuffer();
}
