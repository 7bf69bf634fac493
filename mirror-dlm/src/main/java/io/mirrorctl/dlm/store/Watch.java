package io.mirrorctl.dlm.store;

/**
 * The earlier name of {@link StoreWatch}.
 *
 * @deprecated Use {@link StoreWatch}.
 */
@Deprecated
public interface Watch extends AutoCloseable {
  @Override
  void close();
}
