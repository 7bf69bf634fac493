package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.server.OptionDataReader.MalformedOptionException;
import java.io.IOException;
import java.util.Optional;

/**
 * The server side of {@link NbdProtocolConstants#OPT_TEST_READ}. An attachment could also open the
 * export and read it, but it would then count as a client of two nodes.
 */
final class ExportTestRead {
  private ExportTestRead() {}

  static void handle(
      NbdServerContext server,
      PeerAccess access,
      OptionDataReader data,
      NbdOptionReplyWriter replies)
      throws MalformedOptionException {
    String name = data.string();
    data.requireEnd();
    Optional<Export> export = access.find(name);
    if (server.fences().isPresent()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, "this is a disk server, and has no arrays");
    } else if (export.isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name));
    } else {
      try {
        export.get().testRead(server.env().random());
        replies.ack();
      } catch (IOException e) {
        replies.error(NbdProtocolConstants.REP_ERR_PLATFORM, String.valueOf(e.getMessage()));
      }
    }
  }
}
