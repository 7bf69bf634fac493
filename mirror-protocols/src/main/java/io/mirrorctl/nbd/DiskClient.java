package io.mirrorctl.nbd;

import java.util.UUID;

/** The identity of a disk server's client, as far as the client states it. */
public sealed interface DiskClient {

  /** A client that does not identify itself, as any NBD client may. */
  record Unknown() implements DiskClient {
    @Override
    public String toString() {
      return "a client that is no node of a cluster";
    }
  }

  /** A node of a cluster, which shares the disk with the others. */
  record Member(NodeIdentity node) implements DiskClient {
    @Override
    public String toString() {
      return node.toString();
    }
  }

  /**
   * A client that wants the disk for itself, or only to read it.
   *
   * @param id the same on all of its connections, and nobody else's
   * @param writes whether it will write
   * @param returns whether it has had the disk open before, and goes by what it knows of it
   * @param name for people
   */
  record Single(UUID id, boolean writes, boolean returns, String name) implements DiskClient {
    @Override
    public Single returning() {
      return new Single(id, writes, true, name);
    }

    @Override
    public String toString() {
      return name;
    }
  }

  /**
   * A host that has an array of a node attached, as no other has.
   *
   * @param id the same on all of its connections to all nodes, and nobody else's
   * @param returns whether it has written before, and counts on that
   * @param name for people
   */
  record Attached(UUID id, boolean returns, String name) implements DiskClient {
    @Override
    public Attached returning() {
      return new Attached(id, true, name);
    }

    @Override
    public String toString() {
      return name;
    }
  }

  /** The same, which has been connected before. */
  default DiskClient returning() {
    return this;
  }

  /**
   * Whether both are connections of one client, which may send on one again what it sent before.
   */
  default boolean isSameAs(DiskClient other) {
    return switch (this) {
      case Single(UUID id, _, _, _) -> other instanceof Single its && id.equals(its.id());
      case Attached(UUID id, _, _) -> other instanceof Attached its && id.equals(its.id());
      case Unknown _, Member _ -> equals(other);
    };
  }

  /** Whether both may write to one disk at a time. */
  default boolean getsAlongWith(DiskClient other) {
    return switch (this) {
      case Unknown _, Attached _ -> false;
      case Member(NodeIdentity node) ->
          other instanceof Member(NodeIdentity its) && node.cluster().equals(its.cluster());
      case Single(UUID id, _, _, _) -> other instanceof Single its && id.equals(its.id());
    };
  }
}
