package io.mirrorctl.core.array;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Api;

/**
 * An event in an array, reported to the programs that monitor it.
 *
 * <p>Later releases might add event types, or add components to the existing records. Code that
 * handles events should therefore give every {@code switch} a {@code default} branch, and use
 * accessors instead of record patterns.
 */
@Api
public sealed interface ArrayEvent {

  /** A member disk was marked faulty and is no longer used. */
  record MemberFailed(String disk, String cause) implements ArrayEvent {}

  /** A disk joined the array, either as a spare or with a role. */
  record MemberAdded(String disk) implements ArrayEvent {}

  /** A disk was removed from the array. */
  record MemberRemoved(String disk) implements ArrayEvent {}

  /** The rebuild of a member has started. */
  record RecoveryStarted(String disk, boolean byBitmap) implements ArrayEvent {}

  /** A member now has a complete and current copy of the data. */
  record MemberInSync(String disk) implements ArrayEvent {}

  /** A read error was repaired by rewriting the sectors from another member. */
  record ReadErrorCorrected(String disk, SectorRange range, int count) implements ArrayEvent {}

  /**
   * The bad-block log of a member has changed and now lists the given number of sectors. Reads and
   * writes of the listed sectors go to other members. The member stays in sync.
   */
  record BadBlocksLogged(String disk, long sectors) implements ArrayEvent {}

  /** A read failed on the last in-sync member, and the client received the error. */
  record ReadFailed(String disk, SectorRange range, String cause) implements ArrayEvent {}

  /** A write failed on every in-sync member, and the client received the error. */
  record WriteFailed(SectorRange range, String cause) implements ArrayEvent {}

  /** The storage of a member reconnected and may have lost writes that had not been flushed. */
  record UnflushedWritesLost(String disk) implements ArrayEvent {}

  /**
   * A different disk is responding at a member's address. The member is treated as unreachable, and
   * nothing is written to the responding disk.
   *
   * @param found a human-readable description of the other disk's content
   */
  record OtherDisk(String disk, String found) implements ArrayEvent {}

  /** A disk's data did not match its checksum, and was rewritten from a disk whose data matches. */
  record WrongDataCorrected(String disk, SectorRange range) implements ArrayEvent {}

  /**
   * The disks hold different data, and no copy matches its checksum. Clients receive an error when
   * they read this range.
   */
  record WrongData(SectorRange range) implements ArrayEvent {}

  /**
   * All disks hold the same data, but that data does not match its checksum. Either the data or the
   * checksum is wrong. Clients receive an error when they read this range.
   */
  record ChecksumMismatch(SectorRange range) implements ArrayEvent {}

  /**
   * The array's existing checksums are no longer valid.
   *
   * @param reason a human-readable explanation, including whether the checksums will be recomputed
   */
  record ChecksumsVoid(String reason) implements ArrayEvent {}

  /** A copy or check operation has started. */
  record SyncStarted(String action) implements ArrayEvent {}

  /**
   * A copy or check operation has ended. The outcome states whether the operation finished, was
   * interrupted or failed, and includes the reason for a failure.
   */
  record SyncFinished(String action, String outcome) implements ArrayEvent {}

  /**
   * The event count in the superblocks increased because the set of members or their state changed.
   */
  record SuperblocksWritten(long events) implements ArrayEvent {}

  /**
   * A node outside this cluster is also using the array. All requests fail, and nothing more is
   * written.
   */
  record Overruled(String reason) implements ArrayEvent {}

  /** The array was stopped. */
  record Stopped() implements ArrayEvent {}

  /**
   * Receives every event, on the thread that caused it. The listener must return quickly and must
   * never call back into the array.
   */
  @FunctionalInterface
  interface Listener {
    void happened(ArrayEvent event);
  }
}
