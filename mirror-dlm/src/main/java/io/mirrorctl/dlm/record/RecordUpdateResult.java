package io.mirrorctl.dlm.record;

/** The outcome of a change to a shared record. */
public sealed interface RecordUpdateResult {

  /**
   * The change was committed.
   *
   * @param version the new version of the record; meaningless if the record was removed
   */
  record Done(int version) implements RecordUpdateResult {}

  /**
   * The record does not have the expected version and does not contain this change. If the
   * connection was lost in the meantime, the change may have been committed and then overwritten by
   * another writer.
   */
  record Outdated() implements RecordUpdateResult {}

  /**
   * Nothing was changed, because this incarnation of the node has ended and the cluster continues
   * without it.
   */
  record Over() implements RecordUpdateResult {}
}
