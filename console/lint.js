// Runs ESLint on the TypeScript and JavaScript files it is given, and prints `path:line: text` for each finding.
//
// Debian 12's ESLint cannot parse TypeScript. It therefore reads the JavaScript that remains of
// each file without its types, and a source map leads back to the original lines.
'use strict';

const fs = require('fs');
const { SourceMap } = require('module');
const { Linter } = require('eslint');
const recommended = require('eslint/conf/eslint-recommended');
const hooks = require('eslint-plugin-react-hooks');
const ts = require('typescript');

const CONFIG = {
  parserOptions: { ecmaVersion: 2020, sourceType: 'module', ecmaFeatures: { jsx: true } },
  env: { browser: true, es6: true },
  rules: {
    ...recommended.rules,
    ...hooks.configs.recommended.rules,
    // tsc checks these two, and knows the types and JSX.
    'no-undef': 'off',
    'no-unused-vars': 'off',
    // It reports every assignment after an await, and later versions no longer recommend it.
    'require-atomic-updates': 'off',
    'array-callback-return': 'error',
    'eqeqeq': 'error',
    'no-eval': 'error',
    'no-implied-eval': 'error',
    'no-new-func': 'error',
    'no-shadow': 'error',
    'no-throw-literal': 'error',
    'prefer-const': 'error',
    'no-restricted-syntax': ['error', {
      selector: ':matches(Identifier, JSXIdentifier)[name=/^(dangerouslySetInnerHTML|innerHTML|outerHTML|insertAdjacentHTML)$/]',
      message: "Users' data must stay text. Let React build the elements.",
    }],
  },
};

// tsc does not check JavaScript files.
const JAVASCRIPT_CONFIG = {
  ...CONFIG,
  env: { ...CONFIG.env, node: true },
  globals: { BigInt: 'readonly', globalThis: 'readonly' },
  rules: { ...CONFIG.rules, 'no-undef': 'error', 'no-unused-vars': 'error' },
};

function lint(linter, path) {
  const { outputText, sourceMapText } = ts.transpileModule(fs.readFileSync(path, 'utf8'), {
    fileName: path,
    // The newest syntax that this ESLint parses.
    compilerOptions: { target: 'ES2019', module: 'ES2020', jsx: 'preserve', sourceMap: true },
  });
  const map = new SourceMap(JSON.parse(sourceMapText));
  const config = /\.[cm]?js$/.test(path) ? JAVASCRIPT_CONFIG : CONFIG;
  // tsc replaces ?. and ?? with temporary variables named _a, _b and so on.
  const own = linter.verify(outputText, config).filter(({ message }) => !/'_[a-z0-9]'/.test(message));
  return own.map(({ line, column, ruleId, message }) =>
    `${path}:${(map.findEntry(line - 1, column - 1).originalLine || 0) + 1}: ${ruleId}: ${message}`);
}

const linter = new Linter();
for (const [name, rule] of Object.entries(hooks.rules)) linter.defineRule(`react-hooks/${name}`, rule);
const findings = process.argv.slice(2).flatMap((path) => lint(linter, path));
for (const finding of findings) console.log(finding);
process.exitCode = findings.length > 0 ? 1 : 0;
