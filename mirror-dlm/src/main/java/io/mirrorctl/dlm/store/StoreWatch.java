package io.mirrorctl.dlm.store;

/** A handle for a registered watch on a store path. */
@SuppressWarnings("deprecation")
public interface StoreWatch extends Watch {
  /** Removes the watch. No further changes are reported. */
  @Override
  void close();
}
