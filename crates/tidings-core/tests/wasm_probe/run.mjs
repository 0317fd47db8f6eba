// node run.mjs MODULE SEED...
// Prints what the native program prints. The module gets no imports, so it can use no clock and no random numbers.
import { readFile } from "node:fs/promises";

const [file, ...seeds] = process.argv.slice(2);
const { instance } = await WebAssembly.instantiate(await readFile(file));
for (const seed of seeds) {
  const fingerprint = BigInt.asUintN(64, instance.exports.fingerprint(BigInt(seed)));
  console.log(`seed ${seed}: ${fingerprint.toString(16).padStart(16, "0")}`);
}
