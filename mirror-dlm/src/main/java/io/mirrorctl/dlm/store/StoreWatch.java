package io.mirrorctl.dlm.store;

/** A handle for a registered watch on a store path. */
public interface StoreWatch extends AutoCloseable {
  /** Removes the watch. No further changes are reported. */
  @Override
  void close();
}
