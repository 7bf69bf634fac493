package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.Api;

/** The outcome of a request to begin a transaction. */
@Api
public sealed interface Begun {

  /**
   * The transaction has begun. This node holds the {@code token} lock, so no other node can send
   * until {@link Transaction#end} is called.
   */
  record Open(Transaction transaction) implements Begun {}

  /** The transaction has not begun and will never begin. */
  record Not(String reason) implements Begun {}
}
