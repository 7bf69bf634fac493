package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.ScsiStatusException;
import java.io.IOException;
import java.util.function.Consumer;
import java.util.function.LongPredicate;

/**
 * The lock that coordinates the nodes (heads) that serve a LUN; see docs/protocols/heads.md. The
 * gate decides when a head may check commands against its {@link LunRecordReplica}, and when the
 * head may change the LUN record. Deadlines refer to the environment's ticker.
 *
 * <p>Threading: callers must serialize the section from {@link #acquireChangeLock} to {@link
 * #releaseChangeLock}, so that only one thread at a time executes it. Any thread may call the other
 * methods.
 */
public interface LunAdmissionGate {
  /**
   * Loads this head's copy of the LUN record and starts serving the LUN. This method does not hang
   * if the record is lost, or if another head holds the LUN's cluster lock (the gate) for a long
   * time.
   *
   * @param onHeadsDeparted called whenever the record may still contain state of a departed head.
   *     The argument is a predicate that matches the incarnations of departed heads. The callback
   *     must not block
   * @throws IOException if the record cannot be used, or this node is out of its cluster
   */
  void start(Consumer<LongPredicate> onHeadsDeparted) throws IOException;

  /** Returns whether the LUN can be served by only one head at a time. */
  boolean isSingleHead();

  /**
   * Returns whether this head's lease is valid. While the lease is valid, the other heads cannot
   * treat this head as dead and take over. This method is called for each command.
   */
  boolean hasLease();

  /**
   * Acquires the change lock, which gives this head the exclusive right to change the LUN record.
   * Returns false if the deadline passes while another head still holds the change lock.
   */
  boolean acquireChangeLock(long deadline) throws IOException, InterruptedException;

  /**
   * Waits until no other head has a command in progress. Returns false if another head still has a
   * command in progress at the deadline. The caller must have called {@link #acquireChangeLock}.
   */
  boolean acquireExclusive(long deadline) throws IOException;

  /** Returns true once I/O from dead heads is guaranteed not to reach the medium. */
  boolean isTakeoverComplete() throws IOException;

  /**
   * Undoes {@link #acquireExclusive}. The caller keeps the change lock that it obtained from {@link
   * #acquireChangeLock}.
   */
  void releaseExclusive() throws IOException;

  /**
   * Releases the change lock; see {@link #acquireChangeLock}. All heads then resume work with this
   * head's version of the record.
   *
   * @param exclusive whether exclusive access from {@link #acquireExclusive} is still held
   */
  void releaseChangeLock(boolean exclusive) throws IOException;

  /**
   * Handles a failed change of the LUN record. Returns the SCSI error to send to the initiator that
   * requested the change.
   */
  ScsiStatusException onChangeFailed(IOException cause);

  /** Replaces a lost record; see {@link LunRecordAccessor#replaceLostRecord}. */
  void replaceLostRecord() throws IOException;

  /**
   * Closes this head's copy of the LUN record, so that the other heads no longer wait for this
   * head.
   */
  void close();
}
