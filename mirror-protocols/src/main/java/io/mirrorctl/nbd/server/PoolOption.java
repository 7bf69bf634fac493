package io.mirrorctl.nbd.server;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.PoolProtocol;
import io.mirrorctl.nbd.PoolRequest;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Optional;

/** The server side of the option {@link PoolProtocol#OPT_POOL}. */
final class PoolOption {
  private PoolOption() {}

  static void handle(
      NbdServerContext server,
      ByteBuffer data,
      NbdOptionReplyWriter replies,
      ServedPool.Client client)
      throws InterruptedException {
    Optional<ServedPool> pool = server.exports().pool();
    if (pool.isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, "this server has no pool");
      return;
    }
    String reply;
    try {
      reply = PoolProtocol.encodeSuccess(pool.get().execute(decode(data), client));
    } catch (PoolException e) {
      reply = PoolProtocol.encodeFailure(e);
    }
    byte[] bytes = reply.getBytes(UTF_8);
    for (int at = 0; at < bytes.length; at += NbdProtocolConstants.MAX_STRING) {
      int end = Math.min(bytes.length, at + NbdProtocolConstants.MAX_STRING);
      replies.poolPart(Arrays.copyOfRange(bytes, at, end));
    }
    replies.ack();
  }

  private static PoolRequest decode(ByteBuffer data) throws PoolException {
    try {
      return PoolProtocol.decodeRequest(UTF_8.decode(data).toString());
    } catch (IllegalArgumentException e) {
      throw new PoolException(
          PoolException.Reason.INVALID, "the request is malformed: " + e.getMessage(), e);
    }
  }
}
