package io.mirrorctl.nbd.server;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Ascii;
import com.google.common.base.Splitter;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.failover.FailoverCodec;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverService;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;

/** The server side of the option {@code OPT_FAILOVER}. */
final class FailoverOption {
  private FailoverOption() {}

  static void handle(NbdServerContext server, ByteBuffer data, NbdOptionReplyWriter replies)
      throws InterruptedException {
    Optional<FailoverService> service = server.exports().failover();
    if (service.isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, NbdProtocolConstants.NO_FAILOVER_SUPPORT);
      return;
    }
    try {
      if (data.hasRemaining()) {
        List<FailoverRequest> requests =
            FailoverCodec.decode(UTF_8.decode(data).toString(), FailoverCodec.Requests.class)
                .requests();
        List<FailoverReply> results =
            Await.interruptibly(service.get().execute(requests), "executing failover requests");
        String text = FailoverCodec.encode(new FailoverCodec.Replies(results));
        for (String part : Splitter.fixedLength(NbdProtocolConstants.MAX_STRING).split(text)) {
          replies.failoverPart(part);
        }
      }
      replies.ack();
    } catch (IOException e) {
      replies.error(
          NbdProtocolConstants.REP_ERR_INVALID,
          Ascii.truncate(String.valueOf(e.getMessage()), 500, "..."));
    }
  }
}
