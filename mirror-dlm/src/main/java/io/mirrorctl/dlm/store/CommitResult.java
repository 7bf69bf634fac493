package io.mirrorctl.dlm.store;

/** The outcome of a commit. */
public sealed interface CommitResult {

  /**
   * All operations were applied.
   *
   * @param order the commit's position in the total order of all commits; positions increase
   *     monotonically. The position is always 0 if the session is borrowed from an application's
   *     ZooKeeper client, because that client does not report positions.
   */
  record Committed(long order) implements CommitResult {}

  /**
   * No operation was applied.
   *
   * @param index the index of the first operation whose precondition failed
   */
  record Refused(int index, Reason reason) implements CommitResult {}

  /** The reason why an operation failed. */
  enum Reason {
    /**
     * The entry does not exist. For an operation that creates an entry, this reason means that the
     * parent does not exist.
     */
    NO_ENTRY,
    /** The entry to be created already exists. */
    EXISTS,
    /** The entry does not have the expected version. */
    OTHER_VERSION,
    /** The entry to be deleted has children. */
    NOT_EMPTY,
    /** The parent of the entry to be created is ephemeral. */
    PARENT_EPHEMERAL
  }
}
