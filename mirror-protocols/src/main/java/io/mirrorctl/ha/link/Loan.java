package io.mirrorctl.ha.link;

/** A buffer of this head that the other one can reach, until the loan ends. */
public interface Loan {

  /** What the other head may do with it. */
  enum Access {
    READ,
    WRITE
  }

  /** Where it is, to be sent to the other head. */
  Place place();

  /** When this returns, the other head reaches the buffer no more. May be called again. */
  void end();
}
