package io.mirrorctl.core.array;

import io.mirrorctl.core.block.SectorRange;

/**
 * An event in an array, reported to the programs that monitor it.
 *
 * <p>Later releases may add cases and record components. Give every {@code switch} a {@code
 * default} branch, and use accessors instead of record patterns.
 */
public sealed interface ArrayEvent {

  /** A member is no longer used. */
  record MemberFailed(String disk, String cause) implements ArrayEvent {}

  /** A disk joined the array as a spare or with a role. */
  record MemberAdded(String disk) implements ArrayEvent {}

  /** A disk left the array. */
  record MemberRemoved(String disk) implements ArrayEvent {}

  /** A member is being filled. */
  record RecoveryStarted(String disk, boolean byBitmap) implements ArrayEvent {}

  /** A member holds all data from now on. */
  record MemberInSync(String disk) implements ArrayEvent {}

  /** A read error was mended by rewriting the sectors from another member. */
  record ReadErrorCorrected(String disk, SectorRange range, int count) implements ArrayEvent {}

  /** A member that stays in sync has so many sectors that are read and written elsewhere. */
  record BadBlocksLogged(String disk, long sectors) implements ArrayEvent {}

  /** A read failed on the last in-sync member; the client got the error. */
  record ReadFailed(String disk, SectorRange range, String cause) implements ArrayEvent {}

  /** A write failed on every in-sync member; the client got the error. */
  record WriteFailed(SectorRange range, String cause) implements ArrayEvent {}

  /** The storage of a member came back and may have lost writes that were not flushed. */
  record UnflushedWritesLost(String disk) implements ArrayEvent {}

  /**
   * Another disk answers in the place of a member, which counts as away; nothing is written there.
   *
   * @param found what that disk has, for people
   */
  record OtherDisk(String disk, String found) implements ArrayEvent {}

  /** A disk did not match a checksum, and was rewritten from one that does. */
  record WrongDataCorrected(String disk, SectorRange range) implements ArrayEvent {}

  /** The disks differ, and none matches its checksum; clients get an error there. */
  record WrongData(SectorRange range) implements ArrayEvent {}

  /**
   * No disk matches its checksum, and no disk contradicts another: the data or the checksum is
   * wrong. Clients get the data.
   */
  record ChecksumMismatch(SectorRange range) implements ArrayEvent {}

  /**
   * The checksums that the array had do not count any more.
   *
   * @param reason why, and whether they are made anew; for people
   */
  record ChecksumsVoid(String reason) implements ArrayEvent {}

  /** Copying or checking began. */
  record SyncStarted(String action) implements ArrayEvent {}

  /** Copying or checking ended; outcome is done, interrupted or failed with a reason. */
  record SyncFinished(String action, String outcome) implements ArrayEvent {}

  /** The superblock's events rose because the set of members or its state changed. */
  record SuperblocksWritten(long events) implements ArrayEvent {}

  /**
   * A node that is not in this cluster has the array in use too: all requests fail, and nothing
   * more is written.
   */
  record Overruled(String reason) implements ArrayEvent {}

  /** The array was stopped. */
  record Stopped() implements ArrayEvent {}

  /** Called for every event, on the thread that caused it: must return soon and never call back. */
  @FunctionalInterface
  interface Listener {
    void happened(ArrayEvent event);
  }
}
