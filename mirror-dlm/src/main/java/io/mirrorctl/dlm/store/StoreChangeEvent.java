package io.mirrorctl.dlm.store;

/**
 * A notification that a store entry has changed. The recipient must read the entry to obtain its
 * current state.
 */
@SuppressWarnings("deprecation")
public record StoreChangeEvent(String path, Kind kind) implements Change {

  /** The type of change. */
  public enum Kind implements Change.Kind {
    CREATED,
    CHANGED,
    DELETED
  }
}
