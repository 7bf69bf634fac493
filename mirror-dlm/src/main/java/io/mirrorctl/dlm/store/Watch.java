package io.mirrorctl.dlm.store;

/** A watch that is in place. */
public interface Watch extends AutoCloseable {
  /** Nothing more is reported from here on. */
  @Override
  void close();
}
