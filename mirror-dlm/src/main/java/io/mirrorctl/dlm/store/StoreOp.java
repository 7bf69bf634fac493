package io.mirrorctl.dlm.store;

import java.util.List;

/** One operation of a commit to a {@link Store}. */
public sealed interface StoreOp {
  /** Returns the path of the entry to which the operation applies. */
  String path();

  /**
   * Validates the operations of a commit and returns an immutable copy of the list.
   *
   * @throws IllegalArgumentException under the conditions described at {@link Store#commit}
   */
  static List<StoreOp> checked(List<StoreOp> ops) {
    if (ops.isEmpty()) {
      throw new IllegalArgumentException("a commit must have at least one operation");
    }
    long size = 0;
    for (StoreOp op : ops) {
      StorePath.checkEntry(op.path());
      Bytes data =
          switch (op) {
            case Check(var path, var version) -> requireValidVersion(path, version);
            case Create(_, var content, _) -> content;
            case Put(var path, var content, var version) -> {
              requireValidVersion(path, version);
              yield content;
            }
            case Delete(var path, var version) -> requireValidVersion(path, version);
          };
      size += Store.PART_BYTES + op.path().length() + data.size();
    }
    if (size > Store.COMMIT_BYTES) {
      throw new IllegalArgumentException(
          "a commit of %d operations and %d bytes, starting with %s, is too large; the maximum is %d bytes"
              .formatted(ops.size(), size, ops.getFirst().path(), Store.COMMIT_BYTES));
    }
    return List.copyOf(ops);
  }

  private static Bytes requireValidVersion(String path, int version) {
    if (version == EntryVersionArithmetic.NONE) {
      throw new IllegalArgumentException("invalid version %d of %s".formatted(version, path));
    }
    return Bytes.EMPTY;
  }

  /** Succeeds only if the entry has the given version. */
  record Check(String path, int version) implements StoreOp {}

  /** Creates an entry. Succeeds only if the entry does not exist and its parent does. */
  record Create(String path, Bytes data, Lifetime life) implements StoreOp {}

  /**
   * Replaces the data of an entry and {@linkplain EntryVersionArithmetic#next advances} its
   * version. Succeeds only if the entry currently has the given version.
   */
  record Put(String path, Bytes data, int version) implements StoreOp {}

  /** Deletes an entry. Succeeds only if the entry has the given version and has no children. */
  record Delete(String path, int version) implements StoreOp {}

  /** The lifetime of a created entry. */
  enum Lifetime {
    /** The entry exists until it is deleted. */
    PERSISTENT,
    /**
     * The entry exists until it is deleted or the session that created it ends. An ephemeral entry
     * cannot have children.
     */
    EPHEMERAL
  }
}
