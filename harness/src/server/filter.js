// Hides the runs that do not have the chosen verdict and every word of the search.

function filterRuns() {
  const field = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (document.getElementById(id));
  const words = field("search").value.toLowerCase().split(/\s+/), verdict = field("verdict").value;
  const rows = [...document.querySelectorAll("tbody")].flatMap((body) => [...body.rows]);
  for (const row of rows) {
    const text = row.textContent.toLowerCase();
    row.hidden = !words.every((word) => text.includes(word)) || (verdict !== "" && !row.querySelector("." + verdict));
  }
  field("count").textContent = `${rows.filter((row) => !row.hidden).length} of ${rows.length} shown`;
}

document.addEventListener("input", filterRuns);
window.addEventListener("pageshow", filterRuns);
