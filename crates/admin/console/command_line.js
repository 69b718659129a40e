// The commands that do the same as the console.

/** Characters that a terminal would interpret or hide when they are pasted. */
const CONTROL = /(?!\n)[\p{Cc}\p{Bidi_Control}\u2028\u2029]/u;

/** @param {string} character */
function escaped(character) {
  if (!CONTROL.test(character) && !"\\'!".includes(character)) return character;
  const bytes = [...new TextEncoder().encode(character)];
  return bytes.map((byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
}

/** @param {string} word */
function quoted(word) {
  if (/^[\w./-][\w@%+=:,./-]*$/.test(word)) return word;
  if (CONTROL.test(word)) return `$'${[...word].map(escaped).join("")}'`;
  return `'${word.replaceAll("'", String.raw`'\''`)}'`;
}

/** The admin port that served this page, as a value of `--admin`. */
function adminAddress() {
  const { protocol, hostname, port } = location;
  return protocol === "https:" ? `https://${hostname}:${port || 443}` : `${hostname}:${port || 80}`;
}

/**
 * A line for a shell. It always names the cluster and the tenant, because the user's context may select others.
 *
 * @param {string} tenant empty for a command without `--tenant`
 * @param {string} command such as `queue purge`
 * @param {string[]} operands
 * @param {Record<string, string | string[] | true | undefined>} [flags] those with an empty value are omitted
 */
export function commandLine(tenant, command, operands, flags = {}) {
  /** @type {typeof flags} */
  const all = { ...flags, tenant, admin: adminAddress() };
  const options = Object.entries(all).flatMap(([name, values]) => {
    if (values === true) return [`--${name}`];
    return [values || []]
      .flat()
      .map((value) => `--${name}${value.startsWith("-") ? "=" : " "}${quoted(value)}`);
  });
  // An operand that starts with a hyphen would be parsed as a flag.
  const words = operands.some((operand) => operand.startsWith("-"))
    ? [...options, "--", ...operands.map(quoted)]
    : [...operands.map(quoted), ...options];
  return ["hikyaku", command, ...words].join(" ");
}
