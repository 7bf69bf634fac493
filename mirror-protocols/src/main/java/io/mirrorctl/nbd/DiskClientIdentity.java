package io.mirrorctl.nbd;

import java.util.List;
import java.util.Optional;
import java.util.UUID;

/** The identity that a client reports to a disk server. */
public sealed interface DiskClientIdentity {

  /**
   * A client that has not identified itself. NBD does not require clients to identify themselves.
   */
  record Unknown() implements DiskClientIdentity {
    @Override
    public String toString() {
      return "a client that is not a cluster node";
    }
  }

  /** A cluster node, which shares the disk with the other nodes of its cluster. */
  record Member(NodeIdentity node) implements DiskClientIdentity {
    @Override
    public String toString() {
      return node.toString();
    }
  }

  /**
   * A client that wants exclusive or read-only access to the disk.
   *
   * @param id the client's unique ID, which is the same on all connections of the client
   * @param writes whether the client will write
   * @param reconnecting whether the client has opened the disk before and assumes that the contents
   *     have not changed since
   * @param name a human-readable name
   */
  record Standalone(UUID id, boolean writes, boolean reconnecting, String name)
      implements DiskClientIdentity {
    @Override
    public Standalone asReconnecting() {
      return new Standalone(id, writes, true, name);
    }

    @Override
    public String toString() {
      return name;
    }
  }

  /**
   * A host that has attached a node's array.
   *
   * @param id unique to this client, and the same on all of its connections to all nodes
   * @param reconnecting whether the host has written data through earlier connections and relies on
   *     that data
   * @param name a human-readable name
   * @param otherNodes the addresses to which the host can fail over, if it has reported them
   * @param shared empty if the attachment is exclusive
   */
  record Attached(
      UUID id,
      boolean reconnecting,
      String name,
      Optional<List<String>> otherNodes,
      Optional<SharedAccess> shared)
      implements DiskClientIdentity {
    public Attached(UUID id, boolean reconnecting, String name, Optional<SharedAccess> shared) {
      this(id, reconnecting, name, Optional.empty(), shared);
    }

    public Attached withOtherNodes(List<String> addresses) {
      return new Attached(id, reconnecting, name, Optional.of(List.copyOf(addresses)), shared);
    }

    @Override
    public Attached asReconnecting() {
      return new Attached(id, true, name, otherNodes, shared);
    }

    @Override
    public String toString() {
      return name;
    }
  }

  /** Returns a copy of this identity that marks the client as reconnecting. */
  default DiskClientIdentity asReconnecting() {
    return this;
  }

  /**
   * Returns whether both identities belong to the same client. The server must recognize a client
   * across connections, because the client might resend a request on a different connection.
   */
  default boolean isSameAs(DiskClientIdentity other) {
    return switch (this) {
      case Standalone(UUID id, _, _, _) -> other instanceof Standalone that && id.equals(that.id());
      case Attached(UUID id, _, _, _, _) -> other instanceof Attached that && id.equals(that.id());
      case Unknown _, Member _ -> equals(other);
    };
  }

  /** Returns whether both clients may write to the same disk concurrently. */
  default boolean canShareDiskWith(DiskClientIdentity other) {
    return switch (this) {
      case Unknown _, Attached _ -> false;
      case Member(NodeIdentity node) ->
          other instanceof Member(NodeIdentity that) && node.cluster().equals(that.cluster());
      case Standalone(UUID id, _, _, _) -> other instanceof Standalone that && id.equals(that.id());
    };
  }
}
