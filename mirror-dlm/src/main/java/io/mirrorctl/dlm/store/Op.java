package io.mirrorctl.dlm.store;

import java.util.List;

/**
 * The earlier name of {@link StoreOp}. It inherits the names of the operations, such as {@code
 * Op.Put}.
 *
 * @deprecated Use {@link StoreOp}.
 */
@Deprecated
public sealed interface Op extends StoreOp
    permits StoreOp.Check, StoreOp.Create, StoreOp.Put, StoreOp.Delete {
  /** See {@link StoreOp#checked}. */
  static List<Op> checked(List<Op> ops) {
    return StoreOp.checked(List.copyOf(ops)).stream().map(Op.class::cast).toList();
  }

  /**
   * The earlier name of {@link StoreOp.Lifetime}.
   *
   * @deprecated Use {@link StoreOp.Lifetime}.
   */
  @Deprecated
  sealed interface Life permits Lifetime {
    Life PERSISTENT = Lifetime.PERSISTENT;
    Life EPHEMERAL = Lifetime.EPHEMERAL;

    /** Returns all constants in their order of declaration. */
    static Life[] values() {
      return Lifetime.values();
    }

    /** Returns the constant with the given name. */
    static Life valueOf(String name) {
      return Lifetime.valueOf(name);
    }

    /** Returns the name of the constant. */
    String name();

    /** Returns the position of the constant in {@link #values}. */
    int ordinal();
  }
}
