package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.net.Endpoint;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;

/**
 * A protocol through which clients use the arrays of a node: NBD or iSCSI.
 *
 * <p>A starting node calls {@link #load}, assembles its arrays, and then calls {@link #configure}
 * and {@link #serve}. A stopping node calls {@link #disconnectClients}, stops its arrays, and then
 * calls {@link #close}. The node performs these shutdown steps even if its startup failed partway
 * through. The node completes each step for all front ends before it begins the next step.
 *
 * <p>Threading: any thread.
 */
public interface ProtocolFrontEnd extends Closeable {
  /** Loads the stored state that must be in effect before clients can reach any array. */
  default void load() throws IOException {}

  /** Applies the parts of the node's configuration that refer to its arrays. */
  default void configure() throws IOException {}

  /**
   * Starts to accept clients.
   *
   * @param cancelled whether the node has been asked to stop; checked during long waits
   */
  void serve(BooleanSupplier cancelled) throws IOException;

  /**
   * Returns the addresses at which clients connect. If the operating system chose the port number,
   * the address contains the chosen number.
   */
  List<Endpoint> addresses();

  /**
   * Returns the text that this front end adds to the node's "ready" line, which is printed when the
   * node starts serving. Each field in the text starts with a space.
   */
  String readyLineFields();

  /**
   * Makes an array available to clients. The node calls this method before the array becomes
   * visible to operator commands. Other arrays may start or stop during this call. If this method
   * throws, the array is withdrawn and stopped.
   */
  default void offer(RunningArray array) {}

  /**
   * Withdraws an array from clients before the array stops, and waits for the clients' requests to
   * complete. The node might also call this method for an array that it never offered to this front
   * end. Other arrays may start or stop during this call.
   */
  default void withdraw(String array) throws InterruptedException {}

  /** Notifies this front end that a command has assembled or stopped an array. */
  default void onArraysChanged() {}

  /**
   * Checks that a command is allowed to stop an array.
   *
   * @throws IOException if clients are using the array; the message says how to disconnect them
   */
  void checkUnused(RunningArray array) throws IOException;

  /**
   * Returns the host that has attached the given array, even if that host is currently
   * disconnected.
   */
  default Optional<String> attachedBy(String array) throws IOException {
    return Optional.empty();
  }

  /** Returns the number of clients that are connected to the array. Waits for no I/O. */
  default int clientCount(RunningArray array) {
    return 0;
  }

  /**
   * Returns false if a client of the array is known to be unable to fail over to the node with this
   * number. May block briefly.
   */
  default boolean clientsCanUse(RunningArray array, int node) {
    return true;
  }

  /**
   * Hands clients over to other nodes. Called before this node stops its shared arrays and leaves
   * the cluster.
   */
  default void handOver() {}

  /** Completes the requests in flight, disconnects all clients, and accepts no new ones. */
  void disconnectClients() throws IOException;

  /** Releases the remaining resources after the arrays have stopped. */
  @Override
  default void close() throws IOException {}
}
