/** What the console reads and draws without being asked for more. The owner pays for each row. */
export const consoleLimits = {
  /** A larger folder is listed and counted only on request, because that reads all of its keys. */
  folderKeys: 1_000,
  /** The rows of a table's page: about two screens. */
  pageRows: 50,
  /** So many of the largest values still fit into one response. */
  valuesAtOnce: 13,
  /** A page ends early once its values have this size. */
  pageBytes: 4 * 1024 * 1024,
  /** Objects that serve as maps can have other fields in each row. */
  columnsMax: 100,
  /** More than a cell has room for. The key's own pane has the rest. */
  cellCharactersMax: 200,
  /** A page whose rows keep coming and going is read no more often than this. */
  rereadMs: 1_000,
  /** How many folders of a key are tried as its collection. Each try is a request. */
  nestingMax: 4,
  /** How many collections of an imported file are checked for indexes. Each takes a request. */
  importedCollectionsMax: 100,
} as const;
