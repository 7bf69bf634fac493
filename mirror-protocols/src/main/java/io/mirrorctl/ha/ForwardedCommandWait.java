package io.mirrorctl.ha;

import java.util.UUID;

/**
 * The unfinished commands that this head has forwarded to another head for one LUN.
 *
 * @param array the array behind the LUN
 * @param head the name of the other head
 * @param commands the number of commands
 * @param millis the age of the oldest command
 */
public record ForwardedCommandWait(
    UUID array, String head, Cause cause, long commands, long millis) {
  /** The event that the commands are waiting for. */
  public enum Cause {
    /** The other head has not responded yet. */
    RESPONSE,
    /** The interlink is down, and the other head may start the writes until their deadline. */
    EXPIRY
  }
}
