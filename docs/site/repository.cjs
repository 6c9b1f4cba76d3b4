// A preprocessor for mdBook that makes links out of docs/ work on the site.
//
// Each linked file or folder of the repository becomes a page below repository/. So the site needs no address of the
// repository, and shows the examples of its own version.

const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { argv } = require("node:process");

/** @typedef {{ name: string, content: string, path: string, sub_items: { Chapter: Chapter }[] }} Chapter */

/** Matches the path of a relative link. The first two alternatives skip code. */
const LINK = /^```[^]*?^```|`[^`\n]*`|(?<=\]\()([^:#)\s]+)(?=[#)])/gm;
/** The paths outside of docs/ that pages link to. @type {Set<string>} */
const linked = new Set();

/** Returns the page of a path of the repository. @param {string} file @returns {string} */
function pageOf(file) {
  if (file === "docs/README.md") return "index.md";
  return file.startsWith("docs/") ? path.relative("docs", file) : `repository/${file.replace(/\.md$/, "")}.md`;
}

/** Points the links in the text of a file at pages. @param {string} file @param {string} text */
function relink(file, text) {
  return text.replace(LINK, (match, link) => {
    if (!link) return match;
    const target = path.join(path.dirname(file), link).replace(/\/$/, "");
    if (!target.startsWith("docs/")) linked.add(target);
    return path.relative(path.dirname(pageOf(file)), pageOf(target));
  });
}

/** Returns a file, or all tracked files of a folder, as Markdown. @param {string} target */
function render(target) {
  if (target.endsWith(".md")) return relink(target, fs.readFileSync(target, "utf8"));
  let page = `# ${target}\n`;
  for (const file of execFileSync("git", ["ls-files", "--error-unmatch", target], { encoding: "utf8" }).trim().split("\n")) {
    if (file !== target) page += `\n## ${path.relative(target, file)}\n`;
    page += `\n~~~~text\n${fs.readFileSync(file, "utf8").trimEnd()}\n~~~~\n`;
  }
  return page;
}

/** @param {string} name @param {string} content @param {number[]} number @param {Chapter["sub_items"]} children */
function chapter(name, content, number, children = []) {
  return { Chapter: { name, content, number, path: pageOf(name), source_path: pageOf(name), sub_items: children, parent_names: [] } };
}

if (argv[2] !== "supports") {
  /** @type {{ items: { Chapter?: Chapter }[] }} */
  const book = JSON.parse(fs.readFileSync(0, "utf8"))[1];
  for (const { Chapter: page } of book.items) if (page) page.content = relink(`docs/${page.path}`, page.content);
  const children = [], number = book.items.length;
  // The set grows during this loop if a linked page has links of its own.
  for (const target of linked) children.push(chapter(target, render(target), [number, children.length + 1]));
  children.sort((a, b) => a.Chapter.name.localeCompare(b.Chapter.name));
  const list = children.map(({ Chapter: page }) => `- [${page.name}](../${page.path})\n`).join("");
  book.items.push(chapter("Files", `# Files that the manual links to\n\n${list}`, [number], children));
  console.log(JSON.stringify(book));
}
