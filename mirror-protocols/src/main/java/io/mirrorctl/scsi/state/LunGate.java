package io.mirrorctl.scsi.state;

import io.mirrorctl.scsi.protocol.Refusal;
import java.io.IOException;
import java.util.function.Consumer;
import java.util.function.LongPredicate;

/**
 * Decides when a head may judge commands by its {@link RecordCopy}, and when it may change the
 * record: docs/protocols/heads.md. Deadlines are by the ticker of the environment.
 *
 * <p>Threading: one thread at a time goes from {@link #takeTurn} to {@link #endTurn}; any thread
 * calls the rest.
 */
public interface LunGate {
  /**
   * Has the copy go on with the record. If that is lost, or another head keeps the gate for long,
   * this returns all the same.
   *
   * @param onDeaths gets the incarnations that are gone, whenever one may hold something; must not
   *     block
   * @throws IOException if the record cannot be used, or this node is out of its cluster
   */
  void begin(Consumer<LongPredicate> onDeaths) throws IOException;

  /** Whether no other head ever has a copy at the same time. */
  boolean isAlone();

  /** Whether no other head can go on without this one at this moment. Asked for each command. */
  boolean hasLease();

  /** Waits until no other head can change the record; false if one still can at the deadline. */
  boolean takeTurn(long deadline) throws IOException, InterruptedException;

  /** With the turn: waits until no other head has a command inside; false if one still has. */
  boolean takeExclusive(long deadline) throws IOException;

  /** Whether nothing that dead heads have sent can reach the medium any more. */
  boolean isSettled() throws IOException;

  /** Undoes {@link #takeExclusive}, and keeps the turn. */
  void giveBack() throws IOException;

  /**
   * Lets all heads go on, by the version that the copy has now.
   *
   * @param exclusive whether {@link #takeExclusive} still counts
   */
  void endTurn(boolean exclusive) throws IOException;

  /** Draws the consequences of a change that has failed; returns what its initiator gets. */
  Refusal failed(IOException why);

  /** See {@link LunState#renew}. */
  void renew() throws IOException;

  /** Ends the copy, and lets other heads go on without this one. */
  void close();
}
