package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.SharedAttachLock;
import io.mirrorctl.nbd.server.OptionDataReader.MalformedOptionException;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;

/**
 * The server side of {@link NbdProtocolConstants#OPT_SHARING_TERMS} and {@link
 * NbdProtocolConstants#OPT_REVOKE}.
 */
final class SharingOptions {
  /** The refusal to share an export that has no {@link SharedAttachLock}. */
  static final String NOT_CLUSTERED =
      "the array is not running as a clustered array, so hosts cannot share it; see mirrorctl help"
          + " bitmap";

  private SharingOptions() {}

  static void handleTerms(
      NbdServerContext server,
      PeerAccess access,
      OptionDataReader data,
      NbdOptionReplyWriter replies)
      throws MalformedOptionException, InterruptedException {
    String name = data.string();
    data.requireEnd();
    respond(server, access, name, replies, lock -> replies.sharingTerms(lock.terms()));
  }

  static void handleRevoke(
      NbdServerContext server,
      PeerAccess access,
      OptionDataReader data,
      NbdOptionReplyWriter replies)
      throws MalformedOptionException, InterruptedException {
    String name = data.string();
    String host = data.hostName();
    data.requireEnd();
    // The client repeats the option while the revocation is pending.
    Duration timeout = server.config().handshakeTimeout().dividedBy(4);
    respond(
        server,
        access,
        name,
        replies,
        lock -> replies.revocation(lock.revoke(host, timeout), lock.hosts()));
  }

  private interface Action {
    void run(SharedAttachLock lock) throws IOException, InterruptedException;
  }

  private static void respond(
      NbdServerContext server,
      PeerAccess access,
      String name,
      NbdOptionReplyWriter replies,
      Action action)
      throws InterruptedException {
    Optional<Export> export = access.find(name);
    if (server.fences().isPresent()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, "this is a disk server, and has no arrays");
    } else if (export.isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name));
    } else if (access.isReadOnly()) {
      replies.error(NbdProtocolConstants.REP_ERR_POLICY, PeerAccess.READ_ONLY);
    } else if (export.get().sharing().isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_POLICY, NOT_CLUSTERED);
    } else {
      try {
        action.run(export.get().sharing().get());
        replies.ack();
      } catch (SharedAttachLock.RefusedException e) {
        replies.error(NbdProtocolConstants.REP_ERR_POLICY, e.getMessage());
      } catch (IOException e) {
        replies.error(NbdProtocolConstants.REP_ERR_PLATFORM, String.valueOf(e.getMessage()));
      }
    }
  }
}
