// The page footer: version, dialect, transport and seeds.

/** @type {Record<string, string>} */
const ENCRYPTION = { none: "not encrypted: anybody who reaches a member can join", key: "encrypted with a pre-shared key", tls: "encrypted with TLS" };
/** @type {Record<string, string>} */
const SEED_SAID = { untried: "not dialled yet", reachable: "answers", self: "this node" };

/** @param {Seen} seen */
function showAbout({ stats, seeds }) {
  tell(byId("about-version"), `tidings ${stats.version}`);
  tell(byId("about-dialect"), stats.dialect);
  const carriers = stats.carriers.map((carrier) => carrier.toUpperCase()).join(" and ");
  tell(byId("about-transport"), `${carriers}, ${ENCRYPTION[stats.encryption] ?? stats.encryption}`);
  const said = seeds.map(({ address, state, failure }) => `${brief(address, 80)} (${state === "unreachable" ? brief(failure?.reason ?? "", 120) : SEED_SAID[state] ?? state})`);
  tell(byId("about-seeds"), said.join(", ") || "none");
}
