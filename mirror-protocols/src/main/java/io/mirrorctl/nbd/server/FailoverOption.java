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
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.Optional;
import java.util.function.Predicate;

/** The server side of the option {@code OPT_FAILOVER}. */
final class FailoverOption {
  private static final FailoverReply NOT_ALLOWED =
      new FailoverReply.Refused(
          FailoverReply.Refusal.UNAVAILABLE,
          "this client's certificate gives no write access to the array; see mirrorctl client list on a node");

  private FailoverOption() {}

  static void handle(
      NbdServerContext server, PeerAccess access, ByteBuffer data, NbdOptionReplyWriter replies)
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
        List<FailoverReply> results = execute(service.get(), access, requests);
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

  /** Executes the requests that the peer may make, and refuses each of the others. */
  private static List<FailoverReply> execute(
      FailoverService service, PeerAccess access, List<FailoverRequest> requests)
      throws IOException, InterruptedException {
    Predicate<FailoverRequest> isAllowed =
        request ->
            access.allowsArray(request.array())
                && (!access.isReadOnly() || request instanceof FailoverRequest.Read);
    Iterator<FailoverReply> executed =
        Await.interruptibly(
                service.execute(
                    requests.stream()
                        .filter(isAllowed)
                        .map(one ->
                            access.isProvenHost() ? one : new FailoverRequest.FromOutside(one))
                        .toList()),
                "executing failover requests")
            .iterator();
    List<FailoverReply> replies = new ArrayList<>();
    for (FailoverRequest request : requests) {
      replies.add(isAllowed.test(request) ? executed.next() : NOT_ALLOWED);
    }
    return replies;
  }
}
