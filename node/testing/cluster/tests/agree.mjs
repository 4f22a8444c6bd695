// Prints the hash of a run in WebAssembly: node agree.mjs MODULE SEED WRITES
import { readFileSync } from 'node:fs';

const [path, seed, writes] = process.argv.slice(2);
// The module imports nothing: no clock, no random numbers, no page.
const { instance } = await WebAssembly.instantiate(readFileSync(path), {});
const hash = instance.exports.hash_of_run_in_wasm(BigInt(seed), Number(writes));
console.log(BigInt.asUintN(64, hash).toString());
