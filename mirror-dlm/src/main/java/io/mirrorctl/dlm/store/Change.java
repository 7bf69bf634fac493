package io.mirrorctl.dlm.store;

/**
 * The earlier name of {@link StoreChangeEvent}.
 *
 * @deprecated Use {@link StoreChangeEvent}.
 */
@Deprecated
public sealed interface Change permits StoreChangeEvent {
  /** Returns the path of the entry that has changed. */
  String path();

  /** Returns the type of change. */
  StoreChangeEvent.Kind kind();

  /**
   * The earlier name of {@link StoreChangeEvent.Kind}.
   *
   * @deprecated Use {@link StoreChangeEvent.Kind}.
   */
  @Deprecated
  sealed interface Kind permits StoreChangeEvent.Kind {
    Kind CREATED = StoreChangeEvent.Kind.CREATED;
    Kind CHANGED = StoreChangeEvent.Kind.CHANGED;
    Kind DELETED = StoreChangeEvent.Kind.DELETED;

    /** Returns all constants in their order of declaration. */
    static Kind[] values() {
      return StoreChangeEvent.Kind.values();
    }

    /** Returns the constant with the given name. */
    static Kind valueOf(String name) {
      return StoreChangeEvent.Kind.valueOf(name);
    }

    /** Returns the name of the constant. */
    String name();

    /** Returns the position of the constant in {@link #values}. */
    int ordinal();
  }
}
