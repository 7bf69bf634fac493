package io.mirrorctl.nbd.server;

import com.google.common.base.CharMatcher;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.DiskServerHealthSource;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.ShutdownVoteCodec;
import io.mirrorctl.nbd.server.HandshakeResult.Headers;
import io.mirrorctl.nbd.server.OptionDataReader.Malformed;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * The server side of the fixed newstyle handshake, up to the point at which the first request may
 * arrive.
 *
 * <p>Threading: confined to one thread. Time limits are enforced externally, by closing the socket.
 */
final class NbdServerHandshake {
  /** The ID of base:allocation, the only supported metadata context. */
  static final int CONTEXT_ID = 1;

  /**
   * The maximum size of an option's data, enough for two long names and a few queries. The server
   * discards the data of a larger option and replies with an error.
   */
  private static final int MAX_OPTION_BYTES = 32 << 10;

  /**
   * The maximum number of bytes that the server discards to skip an oversized option. If an option is even longer, the server treats it as an attack or as invalid data and
   * closes the connection.
   */
  private static final int MAX_SKIPPED_BYTES = 1 << 20;

  /** The admission control that decides whether a client may enter the transmission phase. */
  interface Gate {
    /**
     * Admits the client. May block.
     *
     * @return the reason for refusing the client, or null if it is admitted
     */
    @Nullable String admit(
        HandshakeResult agreed, BlockingByteStream transport, ConnectionInputBuffer input)
        throws InterruptedException;

    /**
     * Returns whether the client has read-only access.
     *
     * @param going true if the client is entering the transmission phase now; the call may block if
     *     this is true
     */
    boolean isReadOnlyFor(Export export, DiskClientIdentity client, boolean going)
        throws InterruptedException;

    /**
     * Marks the start or end of a period in which the server waits for the client's next option.
     * The wait may be long, because a person may be typing the options interactively.
     *
     * @param over true if the pause ends because the next option has begun to arrive
     */
    void pause(boolean over);
  }

  private final NbdServerContext server;
  private final ServerTls tls;
  private final Gate gate;

  private BlockingByteStream transport;
  private ConnectionInputBuffer input;
  private boolean fixed;
  private boolean zeroes;
  private Headers headers = Headers.SIMPLE;

  /** The export name that the client sent when it selected the base:allocation context. */
  private Optional<String> allocationOf = Optional.empty();

  private DiskClientIdentity client = new DiskClientIdentity.Unknown();
  private Optional<SessionId> session = Optional.empty();

  /** Whether the client has sent an option that nodes of earlier releases never send. */
  private boolean unlikeReleasedNode;

  NbdServerHandshake(
      NbdServerContext server,
      ServerTls tls,
      Gate gate,
      BlockingByteStream transport,
      ConnectionInputBuffer input) {
    this.server = server;
    this.tls = tls;
    this.gate = gate;
    this.transport = transport;
    this.input = input;
  }

  /**
   * Negotiates until the transmission phase can begin.
   *
   * @return false if the client disconnected cleanly during the handshake
   * @throws ProtocolViolation if the peer does not speak NBD or must be rejected
   */
  boolean run() throws IOException, InterruptedException {
    greet();
    while (true) {
      if (!input.await(1)) {
        return false;
      }
      gate.pause(true);
      input.require(NbdProtocolConstants.OPTION_HEADER_BYTES);
      ByteBuffer header = input.bytes();
      long magic = header.getLong();
      if (magic != NbdProtocolConstants.OPTION_MAGIC) {
        throw new ProtocolViolation("invalid option magic 0x%016x".formatted(magic));
      }
      int option = header.getInt();
      int length = header.getInt();
      if (length < 0 || length > MAX_SKIPPED_BYTES) {
        throw new ProtocolViolation(
            "option %d with %d bytes of data exceeds the size limit"
                .formatted(option, Integer.toUnsignedLong(length)));
      }
      if (!fixed && option != NbdProtocolConstants.OPT_EXPORT_NAME) {
        throw new ProtocolViolation(
            "option " + option + " was sent without fixed newstyle negotiation");
      }
      Step step =
          option == NbdProtocolConstants.OPT_EXPORT_NAME
              ? exportName(length)
              : option(option, length);
      if (step != Step.NEXT_OPTION) {
        return step == Step.TRANSMISSION;
      }
      gate.pause(false);
    }
  }

  private enum Step {
    NEXT_OPTION,
    TRANSMISSION,
    END
  }

  private void greet() throws IOException {
    ByteBuffer greeting = ByteBuffer.allocate(18);
    greeting
        .putLong(NbdProtocolConstants.INIT_MAGIC)
        .putLong(NbdProtocolConstants.OPTION_MAGIC)
        .putShort(
            (short)
                (NbdProtocolConstants.FLAG_FIXED_NEWSTYLE | NbdProtocolConstants.FLAG_NO_ZEROES));
    transport.write(greeting.flip());
    input.require(Integer.BYTES);
    int flags = input.bytes().getInt();
    if ((flags
            & ~(NbdProtocolConstants.FLAG_C_FIXED_NEWSTYLE | NbdProtocolConstants.FLAG_C_NO_ZEROES))
        != 0) {
      throw new ProtocolViolation("unknown client flags 0x%08x".formatted(flags));
    }
    fixed = (flags & NbdProtocolConstants.FLAG_C_FIXED_NEWSTYLE) != 0;
    zeroes = (flags & NbdProtocolConstants.FLAG_C_NO_ZEROES) == 0;
  }

  private boolean mustEncrypt() {
    return tls.required() && !transport.isTls();
  }

  /** Handles a handshake option for which the protocol allows an error reply. */
  private Step option(int option, int length) throws IOException, InterruptedException {
    var replies = new NbdOptionReplyWriter(option);
    if (length > MAX_OPTION_BYTES) {
      input.skip(length);
      replies.error(
          NbdProtocolConstants.REP_ERR_TOO_BIG,
          "%d bytes of option data exceed the limit".formatted(length));
      return answer(replies);
    }
    ByteBuffer bytes = ByteBuffer.allocate(length);
    input.readFully(bytes);
    var data = new OptionDataReader(bytes.flip());
    if (option == NbdProtocolConstants.OPT_ABORT) {
      answer(replies.ack());
      return Step.END;
    }
    if (mustEncrypt() && option != NbdProtocolConstants.OPT_STARTTLS) {
      return answer(
          replies.error(
              NbdProtocolConstants.REP_ERR_TLS_REQD, "this server accepts only TLS connections"));
    }
    try {
      switch (option) {
        case NbdProtocolConstants.OPT_LIST -> list(data, replies);
        case NbdProtocolConstants.OPT_STARTTLS -> {
          return startTls(data, replies);
        }
        case NbdProtocolConstants.OPT_INFO, NbdProtocolConstants.OPT_GO -> {
          return infoOrGo(option, data, replies);
        }
        case NbdProtocolConstants.OPT_STRUCTURED_REPLY -> {
          data.end();
          if (headers == Headers.EXTENDED) {
            replies.error(
                NbdProtocolConstants.REP_ERR_EXT_HEADER_REQD,
                "extended headers were already negotiated");
          } else {
            headers = Headers.STRUCTURED;
            replies.ack();
          }
        }
        case NbdProtocolConstants.OPT_EXTENDED_HEADERS -> {
          unlikeReleasedNode = true;
          data.end();
          headers = Headers.EXTENDED;
          replies.ack();
        }
        case NbdProtocolConstants.OPT_LIST_META_CONTEXT -> metaContext(false, data, replies);
        case NbdProtocolConstants.OPT_SET_META_CONTEXT -> {
          allocationOf = Optional.empty();
          metaContext(true, data, replies);
        }
        case NbdProtocolConstants.OPT_IDENTIFY,
            NbdProtocolConstants.OPT_FENCE,
            NbdProtocolConstants.OPT_CLAIM,
            NbdProtocolConstants.OPT_CUT ->
            handleDiskServerOption(option, data, replies);
        case NbdProtocolConstants.OPT_SESSION -> session(data, replies);
        case NbdProtocolConstants.OPT_CHECK_PATH -> checkPath(data, replies);
        case NbdProtocolConstants.OPT_HOST_REPORT -> hostReport(data, replies);
        case NbdProtocolConstants.OPT_POLL_SHUTDOWN -> pollShutdown(data, replies);
        case NbdProtocolConstants.OPT_ATTACH -> attach(data, replies);
        default -> {
          unlikeReleasedNode = true;
          replies.error(
              NbdProtocolConstants.REP_ERR_UNSUP, "option %d is not known".formatted(option));
        }
      }
      return answer(replies);
    } catch (Malformed e) {
      return answer(
          new NbdOptionReplyWriter(option)
              .error(NbdProtocolConstants.REP_ERR_INVALID, e.getMessage()));
    }
  }

  private Step answer(NbdOptionReplyWriter replies) throws IOException {
    transport.write(replies.toBytes());
    return Step.NEXT_OPTION;
  }

  private void list(OptionDataReader data, NbdOptionReplyWriter replies) throws Malformed {
    data.end();
    server.exports().all().forEach(replies::server);
    replies.ack();
  }

  private Step startTls(OptionDataReader data, NbdOptionReplyWriter replies)
      throws IOException, Malformed {
    data.end();
    if (transport.isTls()) {
      return answer(replies.error(NbdProtocolConstants.REP_ERR_INVALID, "TLS is in use already"));
    }
    if (!tls.offered()) {
      return answer(
          replies.error(NbdProtocolConstants.REP_ERR_POLICY, "this server does not offer TLS"));
    }
    if (input.buffered() > 0) {
      // The buffered data may come from a man in the middle, and must not be treated as protected
      // by TLS.
      throw new ProtocolViolation("plain text follows the request for TLS");
    }
    answer(replies.ack());
    transport = tls.accept(transport.line());
    input = new ConnectionInputBuffer(transport, input.bytes());
    headers = Headers.SIMPLE;
    allocationOf = Optional.empty();
    client = new DiskClientIdentity.Unknown();
    session = Optional.empty();
    return Step.NEXT_OPTION;
  }

  private Step infoOrGo(int option, OptionDataReader data, NbdOptionReplyWriter replies)
      throws IOException, InterruptedException, Malformed {
    String name = data.string();
    int count = data.u16();
    Set<Integer> wanted = new HashSet<>();
    for (int i = 0; i < count; i++) {
      wanted.add(data.u16());
    }
    data.end();
    Optional<Export> found = server.exports().find(name);
    if (found.isEmpty()) {
      return answer(
          replies.error(NbdProtocolConstants.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name)));
    }
    Export export = found.get();
    if (wanted.contains(NbdProtocolConstants.INFO_NAME)) {
      replies.text(NbdProtocolConstants.INFO_NAME, export.name());
    }
    if (wanted.contains(NbdProtocolConstants.INFO_DESCRIPTION) && !export.description().isEmpty()) {
      replies.text(NbdProtocolConstants.INFO_DESCRIPTION, export.description());
    }
    // The block sizes are sent even if the client did not request them, because a client such as
    // nbd-client may have obtained the block size from another source.
    replies.blockSizes(export.advertisedSizes(server.config().maxRequestBytes()));
    HandshakeResult agreed = resultFor(export, name, option == NbdProtocolConstants.OPT_GO);
    replies.exportInfo(export.device().sizeBytes(), agreed.rules().flags());
    if (option == NbdProtocolConstants.OPT_INFO) {
      return answer(replies.ack());
    }
    String obstacle = gate.admit(agreed, transport, input);
    if (obstacle != null) {
      return answer(
          new NbdOptionReplyWriter(option)
              .error(
                  NbdProtocolConstants.REP_ERR_POLICY,
                  "%s: %s".formatted(export.name(), obstacle)));
    }
    answer(replies.ack());
    return Step.TRANSMISSION;
  }

  private Step exportName(int length) throws IOException, InterruptedException {
    if (length > NbdProtocolConstants.MAX_STRING) {
      throw new ProtocolViolation("an export name of %d bytes is too long".formatted(length));
    }
    ByteBuffer bytes = ByteBuffer.allocate(length);
    input.readFully(bytes);
    if (mustEncrypt()) {
      throw new ProtocolViolation(
          "the client selected an export without TLS, but this server requires TLS");
    }
    if (headers == Headers.EXTENDED) {
      throw new ProtocolViolation(
          "the client selected an export with EXPORT_NAME after extended headers were"
              + " negotiated");
    }
    String name;
    try {
      name = new OptionDataReader(bytes.flip()).string(length);
    } catch (Malformed e) {
      throw new ProtocolViolation("invalid export name: " + e.getMessage());
    }
    Export export =
        server
            .exports()
            .find(name)
            .orElseThrow(
                () -> new ProtocolViolation("no export \"%s\"".formatted(printable(name))));
    HandshakeResult agreed = resultFor(export, name, true);
    String obstacle = gate.admit(agreed, transport, input);
    if (obstacle != null) {
      throw new ProtocolViolation("%s: %s".formatted(export.name(), obstacle));
    }
    ByteBuffer reply =
        ByteBuffer.allocate(10 + (zeroes ? NbdProtocolConstants.EXPORT_NAME_PADDING : 0));
    reply.putLong(export.device().sizeBytes()).putShort((short) agreed.rules().flags());
    transport.write(reply.clear());
    return Step.TRANSMISSION;
  }

  private HandshakeResult resultFor(Export export, String name, boolean going)
      throws InterruptedException {
    boolean allocation = allocationOf.equals(Optional.of(name));
    boolean readOnly = gate.isReadOnlyFor(export, client, going);
    int flags = export.transmissionFlags(headers.haveChunks(), readOnly);
    if (!readOnly && !mayOfferMultiConn(allocation)) {
      flags &= ~NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
    }
    var rules =
        new RequestValidator(export.device(), flags, allocation, server.config().maxRequestBytes());
    return new HandshakeResult(export, rules, headers, client, session);
  }

  /**
   * Returns whether the server may offer multiple connections to a client with write access. A disk
   * server does not offer multiple connections to an anonymous client, because it cannot tell which
   * connections belong to that client. Nodes of earlier releases are an exception: they are
   * anonymous, but never open more than one connection. Those nodes would refuse to reconnect if the server stopped offering multiple connections.
   */
  private boolean mayOfferMultiConn(boolean allocation) {
    boolean likeReleasedNode = headers.haveChunks() && allocation && !unlikeReleasedNode;
    return server.fences().isEmpty()
        || !(client instanceof DiskClientIdentity.Unknown)
        || likeReleasedNode;
  }

  private void metaContext(boolean select, OptionDataReader data, NbdOptionReplyWriter replies)
      throws Malformed {
    String name = data.string();
    int count = data.u32();
    List<String> queries = new ArrayList<>();
    for (int i = 0; i < count; i++) {
      queries.add(data.string());
    }
    data.end();
    if (!headers.haveChunks()) {
      throw new Malformed("metadata contexts need structured replies; request those first");
    }
    if (server.exports().find(name).isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name));
      return;
    }
    boolean listAll = !select && (queries.isEmpty() || queries.contains("base:"));
    if (listAll || queries.contains(NbdProtocolConstants.CONTEXT_BASE_ALLOCATION)) {
      replies.context(select ? CONTEXT_ID : 0, NbdProtocolConstants.CONTEXT_BASE_ALLOCATION);
      if (select) {
        allocationOf = Optional.of(name);
      }
    }
    replies.ack();
  }

  private void handleDiskServerOption(
      int option, OptionDataReader data, NbdOptionReplyWriter replies)
      throws InterruptedException, Malformed {
    if (server.fences().isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, "this is not a disk server");
      return;
    }
    DiskFencingEnforcer fences = server.fences().get();
    try {
      if (option == NbdProtocolConstants.OPT_IDENTIFY) {
        var who = new DiskClientIdentity.Member(data.identity());
        data.end();
        checkSameIdentity(who);
        fences.identify(who.node());
        client = who;
        replies.storage(fences.storage()).ack();
      } else if (option == NbdProtocolConstants.OPT_CLAIM) {
        DiskClientIdentity.Single who = data.single();
        data.end();
        checkSameIdentity(who);
        client = who;
        replies.ack();
      } else if (option == NbdProtocolConstants.OPT_CUT) {
        SessionId last = data.session();
        data.end();
        fences.cut(node("a cut"), last);
        replies.ack();
      } else {
        List<NodeIdentity> victims = data.identities();
        fences.fence(node("a fence"), victims);
        replies.ack();
      }
    } catch (DiskFencingEnforcer.RefusedException e) {
      replies.error(NbdProtocolConstants.REP_ERR_POLICY, e.getMessage());
    } catch (IOException e) {
      replies.error(NbdProtocolConstants.REP_ERR_PLATFORM, e.getMessage());
    }
  }

  private void session(OptionDataReader data, NbdOptionReplyWriter replies) throws Malformed {
    SessionId next = data.session();
    data.end();
    if (client instanceof DiskClientIdentity.Unknown) {
      throw new Malformed("a session was requested by a client that has not identified itself");
    }
    session = Optional.of(next);
    replies.ack();
  }

  private void checkPath(OptionDataReader data, NbdOptionReplyWriter replies)
      throws IOException, Malformed {
    String name = data.string();
    data.end();
    Optional<Export> export = server.exports().find(name);
    if (export.isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name));
      return;
    }
    export.get().device().checkPath().ifPresent(replies::pathFault);
    replies.ack();
  }

  private void hostReport(OptionDataReader data, NbdOptionReplyWriter replies) throws Malformed {
    String name = data.string();
    data.end();
    if (server.exports().find(name).map(Export::device).orElse(null)
        instanceof DiskServerHealthSource disk) {
      replies.hostReport(disk.hostReport());
    }
    replies.ack();
  }

  private void attach(OptionDataReader data, NbdOptionReplyWriter replies) throws Malformed {
    if (server.fences().isPresent()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, "this is a disk server, and has no arrays");
      return;
    }
    DiskClientIdentity.Attached who = data.attached();
    data.end();
    checkSameIdentity(who);
    client = who;
    replies.ack();
  }

  private void pollShutdown(OptionDataReader data, NbdOptionReplyWriter replies)
      throws InterruptedException, Malformed {
    Vote vote = ShutdownVoteCodec.decode(data.u32());
    data.end();
    if (server.fences().isEmpty()) {
      replies.error(NbdProtocolConstants.REP_ERR_UNSUP, "this is not a disk server");
    } else if (server.shutdown().poll(gate, vote)) {
      replies.error(NbdProtocolConstants.REP_ERR_SHUTDOWN, "the server is shutting down");
    } else {
      replies.ack();
    }
  }

  private void checkSameIdentity(DiskClientIdentity who) throws Malformed {
    if (!(client instanceof DiskClientIdentity.Unknown) && !client.equals(who)) {
      throw new Malformed(
          "the client identified itself as %s, but previously as %s".formatted(who, client));
    }
  }

  /**
   * Returns the client's node identity, or throws if the client has not identified itself as a
   * node.
   *
   * @param request the name of the request that needs the identity, for the error message
   */
  private NodeIdentity node(String request) throws Malformed {
    if (!(client instanceof DiskClientIdentity.Member(NodeIdentity node))) {
      throw new Malformed(
          request + " was requested by a client that has not identified itself as a node");
    }
    return node;
  }

  /** Returns text from a client in a form that is safe to log. */
  private static String printable(String text) {
    return CharMatcher.javaIsoControl().replaceFrom(text, '?');
  }
}
