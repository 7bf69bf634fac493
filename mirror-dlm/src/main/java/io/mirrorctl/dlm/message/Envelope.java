package io.mirrorctl.dlm.message;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;

/**
 * A message together with the header that the channel adds.
 *
 * @param sender the slot of the sending node, from 0 to 65535
 * @param sequence the position of the message in the total order of the lockspace's messages: the
 *     previous sequence number plus one, modulo 2^32
 */
@Api
public record Envelope(int sender, int sequence, ClusterMessage message) {
  public Envelope {
    checkArgument(sender >= 0 && sender <= 0xFFFF, "%s is not a valid slot", sender);
  }
}
