// ESLint's recommended rules. They are read from ESLint itself, so that no other package is needed.
const { builtinRules } = require("eslint/use-at-your-own-risk");

const recommended = [...builtinRules].filter(([, rule]) => rule.meta.docs.recommended).map(([name]) => [name, "error"]);

module.exports = [
  { rules: Object.fromEntries(recommended) },
  // The scripts of the report share one global scope, so `tsc` checks the names that they use from each other.
  {
    languageOptions: { sourceType: "script" },
    rules: { "no-undef": "off", "no-unused-vars": ["error", { vars: "local" }] },
  },
];
