package io.mirrorctl.dlm.message;

import io.mirrorctl.dlm.lock.LockMode;

/**
 * The two lock modes on {@code message} that prevent a deadlock between senders and receivers.
 * Receivers, which hold CR, request a mode that is compatible with CR but not with the sender's
 * mode. In the first version of md-cluster the modes were CR and EX, and two receivers waited for
 * each other.
 *
 * @param published the mode that the sender holds from the moment its message can be read
 * @param answered the mode that receivers request when they respond; it is granted when the sender
 *     has finished
 */
record MessageLockModePair(LockMode published, LockMode answered) {
  static final MessageLockModePair DEADLOCK_FREE =
      new MessageLockModePair(LockMode.CW, LockMode.PR);
}
