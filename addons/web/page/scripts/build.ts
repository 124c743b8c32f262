// Bundles src/ into dist/. With --check it writes nothing, and fails if dist/ is out of date or too large.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { build } from "esbuild";

const LIMIT_BYTES = 300_000;
const root = join(import.meta.dirname, "..");
const dist = join(root, "dist");
const read = (path: string) => readFileSync(join(root, path), "utf8");

function notice(): string {
  const signals = read("node_modules/@preact/signals/LICENSE").match(/^Copyright.*$/m)?.[0];
  const license = read("node_modules/preact/LICENSE").replace(/^Copyright.*$/m, (preact) => `${preact}\n${signals}`);
  return `/*! Includes Preact and Preact Signals.\n\n${license.trim()}\n*/`;
}

const bundle = await build({
  absWorkingDir: root,
  entryPoints: [
    { in: "src/main.tsx", out: "page" },
    { in: "src/styles/index.css", out: "page" },
  ],
  outdir: dist,
  bundle: true,
  minify: true,
  target: "es2022",
  banner: { js: notice() },
  write: false,
});
const files = new Map(bundle.outputFiles.map((file) => [basename(file.path), file.text]));
for (const name of ["index.html", "icon.svg"]) files.set(name, read(`src/${name}`));

if (!process.argv.includes("--check")) {
  mkdirSync(dist, { recursive: true });
  for (const [name, text] of files) writeFileSync(join(dist, name), text);
}

const bytes = [...files.values()].reduce((sum, text) => sum + Buffer.byteLength(text), 0);
const names = new Set([...files.keys(), ...(existsSync(dist) ? readdirSync(dist) : [])]);
const errors = [...names]
  .filter((name) => !existsSync(join(dist, name)) || read(`dist/${name}`) !== files.get(name))
  .map((name) => `dist/${name} differs from a fresh build: run \`npm run build\``);
if (bytes > LIMIT_BYTES) errors.push(`dist/ is larger than ${LIMIT_BYTES} bytes`);

console.log(`dist/: ${bytes} bytes`);
for (const error of errors) console.error(error);
process.exitCode = errors.length > 0 ? 1 : 0;
