package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.DiskClientIdentity;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The clients that have a disk server's disk open. At any time, either the nodes of one cluster or
 * a single client may write to the disk.
 *
 * <p>Threading: not thread-safe.
 *
 * @param <S> the type of a connection
 */
final class DiskClientRegistry<S> {
  private final Map<S, User> users = new LinkedHashMap<>();

  /** The writer that was admitted last, even if it has disconnected. */
  private Optional<DiskClientIdentity> lastWriter = Optional.empty();

  private record User(DiskClientIdentity client, boolean writes) {}

  /** A connection and its client. */
  record Present<S>(S connection, DiskClientIdentity client) {}

  /**
   * Registers a connection. The connection's requests may reach the disk until {@link #remove} is
   * called.
   */
  void add(S connection, DiskClientIdentity client, boolean writes) {
    users.put(connection, new User(client, writes));
    if (writes) {
      lastWriter = Optional.of(client);
    }
  }

  void remove(S connection) {
    users.remove(connection);
  }

  /** Returns all connections with their clients. */
  List<Present<S>> all() {
    return users.entrySet().stream()
        .map(user -> new Present<>(user.getKey(), user.getValue().client))
        .toList();
  }

  /** Returns the writers that prevent the given client from writing. */
  List<Present<S>> conflictingWriters(DiskClientIdentity client) {
    return all().stream()
        .filter(user -> users.get(user.connection()).writes)
        .filter(user -> !client.canShareDiskWith(user.client()))
        .toList();
  }

  /**
   * Returns the writer, if any, that may have changed the disk while the given client was
   * disconnected. After another client's writes, a reconnecting client has a stale view of the disk
   * and must not base writes on it.
   */
  Optional<DiskClientIdentity> successorOf(DiskClientIdentity client) {
    boolean returns = client instanceof DiskClientIdentity.Single single && single.returns();
    return lastWriter.filter(last -> returns && !client.canShareDiskWith(last));
  }

  /** Returns whether any cluster node has the disk open. */
  boolean hasNode() {
    return users.values().stream()
        .anyMatch(user -> user.client instanceof DiskClientIdentity.Member);
  }
}
