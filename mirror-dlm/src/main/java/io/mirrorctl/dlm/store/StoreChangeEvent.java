package io.mirrorctl.dlm.store;

/**
 * A notification that a store entry has changed. The recipient must read the entry to obtain its
 * current state.
 */
public record StoreChangeEvent(String path, Kind kind) {

  /** The type of change. */
  public enum Kind {
    CREATED,
    CHANGED,
    DELETED
  }
}
