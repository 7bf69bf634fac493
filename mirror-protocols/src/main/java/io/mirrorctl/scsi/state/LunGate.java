package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.Refusal;
import java.io.IOException;
import java.util.function.Consumer;
import java.util.function.LongPredicate;

/**
 * The coordination that decides when a head may check commands against its {@link LunRecordCopy},
 * and when it may change the record; see docs/protocols/heads.md. Deadlines refer to the
 * environment's ticker.
 *
 * <p>Threading: only one thread at a time may be between {@link #takeTurn} and {@link #endTurn}.
 * Any thread may call the other methods.
 */
public interface LunGate {
  /**
   * Loads the record into the copy and starts serving. This method returns even if the record is
   * lost or another head holds the gate for a long time.
   *
   * @param onDeaths receives a test for the incarnations that are gone, whenever such an
   *     incarnation may still hold something; must not block
   * @throws IOException if the record cannot be used, or this node is out of its cluster
   */
  void begin(Consumer<LongPredicate> onDeaths) throws IOException;

  /** Returns whether no other head ever has a copy at the same time. */
  boolean isAlone();

  /**
   * Returns whether no other head can proceed without this head at this moment. Called for each
   * command.
   */
  boolean hasLease();

  /**
   * Waits until no other head can change the record. Returns false if one still can at the
   * deadline.
   */
  boolean takeTurn(long deadline) throws IOException, InterruptedException;

  /**
   * Waits until no other head has a command in progress. Returns false if one still has at the
   * deadline. The caller must hold the turn.
   */
  boolean takeExclusive(long deadline) throws IOException;

  /** Returns whether no I/O sent by dead heads can still reach the medium. */
  boolean isSettled() throws IOException;

  /** Undoes {@link #takeExclusive}, but keeps the turn. */
  void releaseExclusive() throws IOException;

  /**
   * Lets all heads continue under the version that the copy has now.
   *
   * @param exclusive whether exclusive access from {@link #takeExclusive} is still held
   */
  void endTurn(boolean exclusive) throws IOException;

  /** Handles a failed change, and returns the refusal for its initiator. */
  Refusal failed(IOException why);

  /** Replaces a lost record; see {@link LunState#renew}. */
  void renew() throws IOException;

  /** Closes the copy, and lets the other heads continue without this head. */
  void close();
}
