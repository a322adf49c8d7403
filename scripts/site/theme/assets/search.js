// Answers the theme's search box in place of its worker, which a page from file:// cannot start. The manual is small
// enough to scan for each query, so there is no index to build. site_hooks.py writes the sections to search/index.js.
const [SETUP, READY, RESULT] = [0, 1, 3];
const MAX_SECTIONS = 50;
const STOP_WORDS = new Set("a an and can do does for how i in is my of on or the to what with".split(" "));
// The pages for users come before the references and the internals.
const WEIGHTS = [[/^source\//, 0.5], [/^(internals|development)\//, 0.6], [/^reference\//, 0.9], [/^/, 1]];

const wordsOf = text => (text.toLowerCase().match(/\w+(?:\.\w+)*/g) ?? []).filter(word => !STOP_WORDS.has(word));
const stemOf = word => word.replace(/(?<=\w{4})(ing|ed|es|e|s)$/, "").replaceAll(".", "\\.");
const patternOf = stem => new RegExp(`(?<![a-z0-9])(?:${stem})\\w*`, "gi");
const countIn = (text, pattern) => text.match(pattern)?.length ?? 0;
const escapeHtml = text => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");

// A section must have half of the words, and each missing one costs half of its score. The heading counts most, and more
// if it has few other words.
function scoreOf(section, patterns) {
  const headingWords = wordsOf(section.title.replace(/[._]/g, " ")).length || 1;
  let [score, missing] = [0, 0];
  for (const pattern of patterns) {
    const inHeading = countIn(section.title, pattern) ? 6 + 12 / headingWords : 0;
    const inPageTitle = countIn(section.page, pattern) ? 8 : 0;
    const ofWord = inHeading + inPageTitle + Math.log2(1 + countIn(section.text, pattern));
    if (ofWord === 0) missing += 1;
    score += ofWord;
  }
  if (2 * missing > patterns.length) return 0;
  return score / 2 ** missing * WEIGHTS.find(([folder]) => folder.test(section.location))[1];
}

// Returns a list for each page, the best page first. Each list has the page itself and its matching sections.
function search(sections, query) {
  const stems = wordsOf(query).map(stemOf);
  const patterns = stems.map(patternOf);
  const anyWord = patternOf(stems.join("|"));
  const mark = text => escapeHtml(text.replace(anyWord, "\0$&\0")).replace(/\0(.*?)\0/g, "<mark>$1</mark>");
  const found = sections.map(section => ({...section, score: scoreOf(section, patterns)})).filter(one => one.score);
  const pages = new Map();
  for (const {location, page, title, text, score} of found.sort((a, b) => b.score - a.score).slice(0, MAX_SECTIONS)) {
    const path = location.split("#")[0];
    if (!pages.has(path)) pages.set(path, [{location: path, title: mark(page), text: "", score, terms: {}}]);
    const from = text.lastIndexOf(" ", text.search(anyWord) - 60) + 1;
    const excerpt = mark(text.slice(from, from + 200));
    pages.get(path).push({location, title: mark(title), text: excerpt, score, terms: {}});
  }
  return [...pages.values()];
}

window.__search = {index: new Promise(resolve => { window.setSearchIndex = resolve; })};
window.Worker = class extends EventTarget {
  postMessage({type, data}) {
    if (type === SETUP) this.sections = data.docs;
    const reply = type === SETUP ? {type: READY} : {type: RESULT, data: {items: search(this.sections ?? [], data)}};
    setTimeout(() => this.dispatchEvent(new MessageEvent("message", {data: reply})));
  }
};
