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
   * The record has a different version than expected, and does not contain the requested change. If
   * the connection broke during the update, the change might have been committed and then
   * overwritten by another writer.
   */
  record VersionConflict() implements RecordUpdateResult {}

  /**
   * Nothing was changed, because this incarnation of the node has ended and the cluster continues
   * without it.
   */
  record NotMember() implements RecordUpdateResult {}
}
