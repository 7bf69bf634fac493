package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.DiskClient;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The clients that have a disk server's disk open. The writers are nodes of one cluster, or one
 * client: they block any other writer.
 *
 * <p>Threading: none of its own.
 *
 * @param <S> a connection
 */
final class DiskUsers<S> {
  private final Map<S, User> users = new LinkedHashMap<>();

  /** The writer that was let in last, even if it has gone. */
  private Optional<DiskClient> lastWriter = Optional.empty();

  private record User(DiskClient client, boolean writes) {}

  /** A connection and its client. */
  record Present<S>(S connection, DiskClient client) {}

  /**
   * Counts a connection in; its requests may reach the disk until it is {@link #remove removed}.
   */
  void add(S connection, DiskClient client, boolean writes) {
    users.put(connection, new User(client, writes));
    if (writes) {
      lastWriter = Optional.of(client);
    }
  }

  void remove(S connection) {
    users.remove(connection);
  }

  /** Everybody. */
  List<Present<S>> all() {
    return users.entrySet().stream()
        .map(user -> new Present<>(user.getKey(), user.getValue().client))
        .toList();
  }

  /** The users that keep a client from writing. */
  List<Present<S>> inTheWayOf(DiskClient client) {
    return all().stream()
        .filter(user -> users.get(user.connection()).writes)
        .filter(user -> !client.getsAlongWith(user.client()))
        .toList();
  }

  /**
   * The writer that may have changed the disk since a returning client had it. What the returning
   * client knows of the disk is then stale, and it must not base writes on that.
   */
  Optional<DiskClient> successorOf(DiskClient client) {
    boolean returns = client instanceof DiskClient.Single single && single.returns();
    return lastWriter.filter(last -> returns && !client.getsAlongWith(last));
  }

  /** Whether some node of a cluster has it open. */
  boolean hasNode() {
    return users.values().stream().anyMatch(user -> user.client instanceof DiskClient.Member);
  }
}
