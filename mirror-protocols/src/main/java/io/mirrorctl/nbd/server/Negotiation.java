package io.mirrorctl.nbd.server;

import com.google.common.base.CharMatcher;
import io.mirrorctl.core.block.ShutdownListener.Vote;
import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.nbd.HostReport;
import io.mirrorctl.nbd.Nbd;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.nbd.SessionId;
import io.mirrorctl.nbd.ShutdownVotes;
import io.mirrorctl.nbd.server.Negotiated.Headers;
import io.mirrorctl.nbd.server.OptionData.Malformed;
import io.mirrorctl.net.Input;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.Transport;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * The fixed newstyle handshake, up to the moment where the first request may come.
 *
 * <p>Threading: one thread. Time limits are enforced from outside, by closing the socket.
 */
final class Negotiation {
  /** Of base:allocation, the only context there is. */
  static final int CONTEXT_ID = 1;

  /** Room for two long names and some queries; an option beyond that is refused unread. */
  private static final int MOST_OPTION_BYTES = 32 << 10;

  /** An option beyond this is an attack or no option at all. */
  private static final int MOST_SKIPPED_BYTES = 1 << 20;

  /** Leave to go on to transmission. */
  interface Gate {
    /**
     * Admits the client, which may take a while.
     *
     * @return why not; null if admitted
     */
    @Nullable String admit(Negotiated agreed, Transport transport, Input input)
        throws InterruptedException;

    /**
     * Whether the client may only read.
     *
     * @param going whether it is to go on to transmission now, for which it may have to wait
     */
    boolean isReadOnlyFor(Export export, DiskClient client, boolean going)
        throws InterruptedException;

    /**
     * Between two options of a client, which a person may be typing.
     *
     * @param over whether the next one has begun
     */
    void pause(boolean over);
  }

  private final Resources server;
  private final ServerTls tls;
  private final Gate gate;

  private Transport transport;
  private Input input;
  private boolean fixed;
  private boolean zeroes;
  private Headers headers = Headers.SIMPLE;

  /** The export for which base:allocation was selected, by the name the client used. */
  private Optional<String> allocationOf = Optional.empty();

  private DiskClient client = new DiskClient.Unknown();
  private Optional<SessionId> session = Optional.empty();

  /** Whether it has asked for something that released nodes did not ask for. */
  private boolean foreign;

  Negotiation(Resources server, ServerTls tls, Gate gate, Transport transport, Input input) {
    this.server = server;
    this.tls = tls;
    this.gate = gate;
    this.transport = transport;
    this.input = input;
  }

  /**
   * Talks until transmission may begin.
   *
   * @return false if the client left in good order instead
   * @throws ProtocolViolation if the peer does not speak NBD or must be turned away
   */
  boolean run() throws IOException, InterruptedException {
    greet();
    while (true) {
      if (!input.await(1)) {
        return false;
      }
      gate.pause(true);
      input.require(Nbd.OPTION_HEADER_BYTES);
      ByteBuffer header = input.bytes();
      long magic = header.getLong();
      if (magic != Nbd.OPTION_MAGIC) {
        throw new ProtocolViolation("0x%016x where an option should begin".formatted(magic));
      }
      int option = header.getInt();
      int length = header.getInt();
      if (length < 0 || length > MOST_SKIPPED_BYTES) {
        throw new ProtocolViolation(
            "option %d with %d bytes".formatted(option, Integer.toUnsignedLong(length)));
      }
      if (!fixed && option != Nbd.OPT_EXPORT_NAME) {
        throw new ProtocolViolation("option " + option + " without fixed newstyle");
      }
      Step step = option == Nbd.OPT_EXPORT_NAME ? exportName(length) : option(option, length);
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
        .putLong(Nbd.INIT_MAGIC)
        .putLong(Nbd.OPTION_MAGIC)
        .putShort((short) (Nbd.FLAG_FIXED_NEWSTYLE | Nbd.FLAG_NO_ZEROES));
    transport.write(greeting.flip());
    input.require(Integer.BYTES);
    int flags = input.bytes().getInt();
    if ((flags & ~(Nbd.FLAG_C_FIXED_NEWSTYLE | Nbd.FLAG_C_NO_ZEROES)) != 0) {
      throw new ProtocolViolation("client flags 0x%08x".formatted(flags));
    }
    fixed = (flags & Nbd.FLAG_C_FIXED_NEWSTYLE) != 0;
    zeroes = (flags & Nbd.FLAG_C_NO_ZEROES) == 0;
  }

  private boolean mustEncrypt() {
    return tls.required() && !transport.isTls();
  }

  /** Every option that may be answered with an error. */
  private Step option(int option, int length) throws IOException, InterruptedException {
    var replies = new OptionReplies(option);
    if (length > MOST_OPTION_BYTES) {
      input.skip(length);
      replies.error(Nbd.REP_ERR_TOO_BIG, "%d bytes of option data".formatted(length));
      return answer(replies);
    }
    ByteBuffer bytes = ByteBuffer.allocate(length);
    input.readFully(bytes);
    var data = new OptionData(bytes.flip());
    if (option == Nbd.OPT_ABORT) {
      answer(replies.ack());
      return Step.END;
    }
    if (mustEncrypt() && option != Nbd.OPT_STARTTLS) {
      return answer(replies.error(Nbd.REP_ERR_TLS_REQD, "this server talks through TLS only"));
    }
    try {
      switch (option) {
        case Nbd.OPT_LIST -> list(data, replies);
        case Nbd.OPT_STARTTLS -> {
          return startTls(data, replies);
        }
        case Nbd.OPT_INFO, Nbd.OPT_GO -> {
          return infoOrGo(option, data, replies);
        }
        case Nbd.OPT_STRUCTURED_REPLY -> {
          data.end();
          if (headers == Headers.EXTENDED) {
            replies.error(Nbd.REP_ERR_EXT_HEADER_REQD, "extended headers were agreed on before");
          } else {
            headers = Headers.STRUCTURED;
            replies.ack();
          }
        }
        case Nbd.OPT_EXTENDED_HEADERS -> {
          foreign = true;
          data.end();
          headers = Headers.EXTENDED;
          replies.ack();
        }
        case Nbd.OPT_LIST_META_CONTEXT -> metaContext(false, data, replies);
        case Nbd.OPT_SET_META_CONTEXT -> {
          allocationOf = Optional.empty();
          metaContext(true, data, replies);
        }
        case Nbd.OPT_IDENTIFY, Nbd.OPT_FENCE, Nbd.OPT_CLAIM, Nbd.OPT_CUT ->
            whoIs(option, data, replies);
        case Nbd.OPT_SESSION -> session(data, replies);
        case Nbd.OPT_CHECK_PATH -> checkPath(data, replies);
        case Nbd.OPT_HOST_REPORT -> hostReport(data, replies);
        case Nbd.OPT_POLL_SHUTDOWN -> pollShutdown(data, replies);
        case Nbd.OPT_ATTACH -> attach(data, replies);
        default -> {
          foreign = true;
          replies.error(Nbd.REP_ERR_UNSUP, "option %d is not known".formatted(option));
        }
      }
      return answer(replies);
    } catch (Malformed e) {
      return answer(new OptionReplies(option).error(Nbd.REP_ERR_INVALID, e.getMessage()));
    }
  }

  private Step answer(OptionReplies replies) throws IOException {
    transport.write(replies.toBytes());
    return Step.NEXT_OPTION;
  }

  private void list(OptionData data, OptionReplies replies) throws Malformed {
    data.end();
    server.exports().all().forEach(replies::server);
    replies.ack();
  }

  private Step startTls(OptionData data, OptionReplies replies) throws IOException, Malformed {
    data.end();
    if (transport.isTls()) {
      return answer(replies.error(Nbd.REP_ERR_INVALID, "TLS is in use already"));
    }
    if (!tls.offered()) {
      return answer(replies.error(Nbd.REP_ERR_POLICY, "this server has no TLS"));
    }
    if (input.buffered() > 0) {
      // it may come from a man in the middle, and must not count as secret
      throw new ProtocolViolation("plain text behind the request for TLS");
    }
    answer(replies.ack());
    transport = tls.accept(transport.line());
    input = new Input(transport, input.bytes());
    headers = Headers.SIMPLE;
    allocationOf = Optional.empty();
    client = new DiskClient.Unknown();
    session = Optional.empty();
    return Step.NEXT_OPTION;
  }

  private Step infoOrGo(int option, OptionData data, OptionReplies replies)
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
      return answer(replies.error(Nbd.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name)));
    }
    Export export = found.get();
    if (wanted.contains(Nbd.INFO_NAME)) {
      replies.text(Nbd.INFO_NAME, export.name());
    }
    if (wanted.contains(Nbd.INFO_DESCRIPTION) && !export.description().isEmpty()) {
      replies.text(Nbd.INFO_DESCRIPTION, export.description());
    }
    // sent also to clients that do not ask: they may know the size from elsewhere, as nbd-client
    // does
    replies.blockSizes(export.advertisedSizes(server.config().maxRequestBytes()));
    Negotiated agreed = agreed(export, name, option == Nbd.OPT_GO);
    replies.exportInfo(export.device().sizeBytes(), agreed.rules().flags());
    if (option == Nbd.OPT_INFO) {
      return answer(replies.ack());
    }
    String obstacle = gate.admit(agreed, transport, input);
    if (obstacle != null) {
      return answer(
          new OptionReplies(option)
              .error(Nbd.REP_ERR_POLICY, "%s: %s".formatted(export.name(), obstacle)));
    }
    answer(replies.ack());
    return Step.TRANSMISSION;
  }

  private Step exportName(int length) throws IOException, InterruptedException {
    if (length > Nbd.MAX_STRING) {
      throw new ProtocolViolation("an export name of %d bytes".formatted(length));
    }
    ByteBuffer bytes = ByteBuffer.allocate(length);
    input.readFully(bytes);
    if (mustEncrypt()) {
      throw new ProtocolViolation("an export chosen without TLS");
    }
    if (headers == Headers.EXTENDED) {
      throw new ProtocolViolation("extended headers, and an export chosen in the oldest way");
    }
    String name;
    try {
      name = new OptionData(bytes.flip()).string(length);
    } catch (Malformed e) {
      throw new ProtocolViolation("as export name " + e.getMessage());
    }
    Export export =
        server
            .exports()
            .find(name)
            .orElseThrow(
                () -> new ProtocolViolation("no export \"%s\"".formatted(printable(name))));
    Negotiated agreed = agreed(export, name, true);
    String obstacle = gate.admit(agreed, transport, input);
    if (obstacle != null) {
      throw new ProtocolViolation("%s: %s".formatted(export.name(), obstacle));
    }
    ByteBuffer reply = ByteBuffer.allocate(10 + (zeroes ? Nbd.EXPORT_NAME_PADDING : 0));
    reply.putLong(export.device().sizeBytes()).putShort((short) agreed.rules().flags());
    transport.write(reply.clear());
    return Step.TRANSMISSION;
  }

  private Negotiated agreed(Export export, String name, boolean going) throws InterruptedException {
    boolean allocation = allocationOf.equals(Optional.of(name));
    boolean readOnly = gate.isReadOnlyFor(export, client, going);
    int flags = export.transmissionFlags(headers.haveChunks(), readOnly);
    if (!readOnly && !mayWriteByMoreConnections(allocation)) {
      flags &= ~Nbd.FLAG_CAN_MULTI_CONN;
    }
    var rules = new Rules(export.device(), flags, allocation, server.config().maxRequestBytes());
    return new Negotiated(export, rules, headers, client, session);
  }

  /**
   * A disk server cannot know further connections of a client that says nothing of itself from
   * those of others, so it does not offer them. Released nodes are such clients, which make one
   * connection only, but do not come back to a server that has offered more before.
   */
  private boolean mayWriteByMoreConnections(boolean allocation) {
    boolean likeReleasedNode = headers.haveChunks() && allocation && !foreign;
    return server.fences().isEmpty() || !(client instanceof DiskClient.Unknown) || likeReleasedNode;
  }

  private void metaContext(boolean select, OptionData data, OptionReplies replies)
      throws Malformed {
    String name = data.string();
    int count = data.u32();
    List<String> queries = new ArrayList<>();
    for (int i = 0; i < count; i++) {
      queries.add(data.string());
    }
    data.end();
    if (!headers.haveChunks()) {
      throw new Malformed("metadata contexts need structured replies, ask for these first");
    }
    if (server.exports().find(name).isEmpty()) {
      replies.error(Nbd.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name));
      return;
    }
    boolean listAll = !select && (queries.isEmpty() || queries.contains("base:"));
    if (listAll || queries.contains(Nbd.CONTEXT_BASE_ALLOCATION)) {
      replies.context(select ? CONTEXT_ID : 0, Nbd.CONTEXT_BASE_ALLOCATION);
      if (select) {
        allocationOf = Optional.of(name);
      }
    }
    replies.ack();
  }

  private void whoIs(int option, OptionData data, OptionReplies replies)
      throws InterruptedException, Malformed {
    if (server.fences().isEmpty()) {
      replies.error(Nbd.REP_ERR_UNSUP, "this is no disk server");
      return;
    }
    NodeFences fences = server.fences().get();
    try {
      if (option == Nbd.OPT_IDENTIFY) {
        var who = new DiskClient.Member(data.identity());
        data.end();
        checkOnlyOne(who);
        fences.identify(who.node());
        client = who;
        replies.storage(fences.storage()).ack();
      } else if (option == Nbd.OPT_CLAIM) {
        DiskClient.Single who = data.single();
        data.end();
        checkOnlyOne(who);
        client = who;
        replies.ack();
      } else if (option == Nbd.OPT_CUT) {
        SessionId last = data.session();
        data.end();
        fences.cut(node("a cut"), last);
        replies.ack();
      } else {
        List<NodeIdentity> victims = data.identities();
        fences.fence(node("a fence"), victims);
        replies.ack();
      }
    } catch (NodeFences.RefusedException e) {
      replies.error(Nbd.REP_ERR_POLICY, e.getMessage());
    } catch (IOException e) {
      replies.error(Nbd.REP_ERR_PLATFORM, e.getMessage());
    }
  }

  private void session(OptionData data, OptionReplies replies) throws Malformed {
    SessionId next = data.session();
    data.end();
    if (client instanceof DiskClient.Unknown) {
      throw new Malformed("a session of somebody who has not said who it is");
    }
    session = Optional.of(next);
    replies.ack();
  }

  private void checkPath(OptionData data, OptionReplies replies) throws IOException, Malformed {
    String name = data.string();
    data.end();
    Optional<Export> export = server.exports().find(name);
    if (export.isEmpty()) {
      replies.error(Nbd.REP_ERR_UNKNOWN, "no export \"%s\"".formatted(name));
      return;
    }
    export.get().device().checkPath().ifPresent(replies::pathFault);
    replies.ack();
  }

  private void hostReport(OptionData data, OptionReplies replies) throws Malformed {
    String name = data.string();
    data.end();
    if (server.exports().find(name).map(Export::device).orElse(null) instanceof HostReport disk) {
      replies.hostReport(disk.hostReport());
    }
    replies.ack();
  }

  private void attach(OptionData data, OptionReplies replies) throws Malformed {
    if (server.fences().isPresent()) {
      replies.error(Nbd.REP_ERR_UNSUP, "this is a disk server, and has no arrays");
      return;
    }
    DiskClient.Attached who = data.attached();
    data.end();
    checkOnlyOne(who);
    client = who;
    replies.ack();
  }

  private void pollShutdown(OptionData data, OptionReplies replies)
      throws InterruptedException, Malformed {
    Vote vote = ShutdownVotes.decode(data.u32());
    data.end();
    if (server.fences().isEmpty()) {
      replies.error(Nbd.REP_ERR_UNSUP, "this is not a disk server");
    } else if (server.shutdown().poll(gate, vote)) {
      replies.error(Nbd.REP_ERR_SHUTDOWN, "the server is shutting down");
    } else {
      replies.ack();
    }
  }

  private void checkOnlyOne(DiskClient who) throws Malformed {
    if (!(client instanceof DiskClient.Unknown) && !client.equals(who)) {
      throw new Malformed("%s, and %s before".formatted(who, client));
    }
  }

  /** The client, which has to be a node to ask for this. */
  private NodeIdentity node(String request) throws Malformed {
    if (!(client instanceof DiskClient.Member(NodeIdentity node))) {
      throw new Malformed(request + " of somebody who has not said which node it is");
    }
    return node;
  }

  /** What a client sent, fit for a log. */
  private static String printable(String text) {
    return CharMatcher.javaIsoControl().replaceFrom(text, '?');
  }
}
