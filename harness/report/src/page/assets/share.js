// Hands out the drawing, the explanation and the counterexample, without the network.

/** @param {string} name @param {string} text */
function save(name, text) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([text]));
  link.download = name;
  link.click();
  element("done").textContent = `Saved as ${name}.`;
}

/** Copies a text, or saves it if the browser allows no copying. @param {string} name @param {string} text */
async function copy(name, text) {
  try {
    await navigator.clipboard.writeText(text);
    element("done").textContent = "Copied.";
  } catch {
    save(name, text);
  }
}

/** The first violation as an SVG file, whose width does not depend on the window. */
function svgFile() {
  const holder = document.createElement("div");
  holder.innerHTML = new ProofDrawing(page.violations[0], 860).svg();
  for (const link of holder.querySelectorAll("a")) link.replaceWith(...link.childNodes);
  return new XMLSerializer().serializeToString(holder.children[0]);
}
