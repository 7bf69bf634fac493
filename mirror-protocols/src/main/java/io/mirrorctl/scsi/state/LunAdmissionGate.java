package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.ScsiStatusException;
import java.io.IOException;
import java.util.function.Consumer;
import java.util.function.LongPredicate;

/**
 * The coordination between the heads that serve a LUN; see docs/protocols/heads.md. The gate
 * decides when a head may check commands against its {@link LunRecordReplica}, and when the head
 * may change the LUN record. Deadlines refer to the environment's ticker.
 *
 * <p>Threading: only one thread at a time may be between {@link #takeTurn} and {@link #endTurn}.
 * Any thread may call the other methods.
 */
public interface LunAdmissionGate {
  /**
   * Loads the LUN record into this head's copy and starts serving the LUN. This method returns even
   * if the record is lost or another head holds the gate for a long time.
   *
   * @param onDeaths called whenever a departed head may still have state in the record, with a
   *     predicate that matches the incarnations of departed heads; must not block
   * @throws IOException if the record cannot be used, or this node is out of its cluster
   */
  void begin(Consumer<LongPredicate> onDeaths) throws IOException;

  /** Returns whether this head is always the only head that serves the LUN at a given time. */
  boolean isAlone();

  /**
   * Returns whether this head's lease is valid, which means that the other heads cannot proceed
   * without this head. This method is called for each command.
   */
  boolean hasLease();

  /**
   * Acquires the turn, which is the exclusive right to change the LUN record. Returns false if
   * another head can still change the record at the deadline.
   */
  boolean takeTurn(long deadline) throws IOException, InterruptedException;

  /**
   * Waits until no other head has a command in progress. Returns false if another head still has a
   * command in progress at the deadline. The caller must have called {@link #takeTurn}.
   */
  boolean takeExclusive(long deadline) throws IOException;

  /** Returns whether no I/O sent by dead heads can still reach the medium. */
  boolean isSettled() throws IOException;

  /**
   * Undoes {@link #takeExclusive}, but keeps the right to change the LUN record that {@link
   * #takeTurn} acquired.
   */
  void releaseExclusive() throws IOException;

  /**
   * Releases the right to change the LUN record, and lets all heads resume with the version that
   * this head's copy now has.
   *
   * @param exclusive whether exclusive access from {@link #takeExclusive} is still held
   */
  void endTurn(boolean exclusive) throws IOException;

  /**
   * Handles a failed change of the LUN record, and returns the refusal for the initiator that
   * requested the change.
   */
  ScsiStatusException failed(IOException why);

  /** Replaces a lost record; see {@link LunRecordAccessor#renew}. */
  void renew() throws IOException;

  /** Closes the copy, and lets the other heads continue without this head. */
  void close();
}
