package io.mirrorctl.nbd;

import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import java.nio.ByteBuffer;
import java.util.List;

/** The wire encoding of the votes in {@link NbdProtocolConstants#OPT_POLL_SHUTDOWN}. */
public final class ShutdownVoteCodec {
  private static final List<Vote> BY_CODE = List.of(Vote.IN_USE, Vote.REBUILDING, Vote.PROCEED);

  private ShutdownVoteCodec() {}

  /** Encodes a vote as the data of {@link NbdProtocolConstants#OPT_POLL_SHUTDOWN}. */
  public static byte[] encode(Vote vote) {
    return ByteBuffer.allocate(Integer.BYTES).putInt(BY_CODE.indexOf(vote)).array();
  }

  /**
   * Returns the vote with this code. An unknown code is treated as {@code IN_USE}, which delays the
   * shutdown only briefly.
   */
  public static Vote decode(int code) {
    return code >= 0 && code < BY_CODE.size() ? BY_CODE.get(code) : Vote.IN_USE;
  }
}
