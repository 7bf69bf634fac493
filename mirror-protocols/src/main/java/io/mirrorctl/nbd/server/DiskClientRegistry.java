package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.DiskClientIdentity;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The registry of the clients that have a disk server's disk open. At any time, either the nodes of
 * one cluster or a single client may write to the disk.
 *
 * <p>Threading: not thread-safe.
 *
 * @param <S> the type of a connection
 */
final class DiskClientRegistry<S> {
  private final Map<S, Registration> registrations = new LinkedHashMap<>();

  /** The writer that was admitted last, even if it has disconnected. */
  private Optional<DiskClientIdentity> lastWriter = Optional.empty();

  private record Registration(DiskClientIdentity client, boolean writes) {}

  /** A connection and its client. */
  record ConnectedClient<S>(S connection, DiskClientIdentity client) {}

  /**
   * Registers a connection. The connection's requests are allowed to reach the disk until {@link
   * #remove} is called.
   */
  void add(S connection, DiskClientIdentity client, boolean writes) {
    registrations.put(connection, new Registration(client, writes));
    if (writes) {
      lastWriter = Optional.of(client);
    }
  }

  void remove(S connection) {
    registrations.remove(connection);
  }

  /** Returns all connections with their clients. */
  List<ConnectedClient<S>> all() {
    return registrations.entrySet().stream()
        .map(user -> new ConnectedClient<>(user.getKey(), user.getValue().client))
        .toList();
  }

  /** Returns the writers that prevent the given client from writing. */
  List<ConnectedClient<S>> conflictingWriters(DiskClientIdentity client) {
    return all().stream()
        .filter(user -> registrations.get(user.connection()).writes)
        .filter(user -> !client.canShareDiskWith(user.client()))
        .toList();
  }

  /**
   * Returns the writer, if any, that might have changed the disk while the given client was
   * disconnected. If there is such a writer, the given client's view of the disk is stale, and the
   * client must not issue writes that are based on that view.
   */
  Optional<DiskClientIdentity> interveningWriter(DiskClientIdentity client) {
    boolean reconnecting =
        client instanceof DiskClientIdentity.Standalone single && single.reconnecting();
    return lastWriter.filter(last -> reconnecting && !client.canShareDiskWith(last));
  }

  /** Returns whether any cluster node has the disk open. */
  boolean hasNode() {
    return registrations.values().stream()
        .anyMatch(user -> user.client instanceof DiskClientIdentity.Member);
  }
}
