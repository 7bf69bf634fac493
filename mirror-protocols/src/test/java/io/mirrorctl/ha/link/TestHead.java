package io.mirrorctl.ha.link;

import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.ha.link.InterlinkConnectionManager.LinkView;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.ProtocolViolation;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadPoolExecutor;
import org.jspecify.annotations.Nullable;

/**
 * A test head that records all its notifications, and has its own threads so that they can be
 * counted.
 */
public final class TestHead implements LinkView, InterlinkMessageListener, Closeable {
  static final String TARGET = "iqn.2026-01.test:disks";

  static final InterlinkCompatibilitySettings TERMS =
      new InterlinkCompatibilitySettings(
          new UUID(1, 2),
          ImmutableSortedSet.of(TARGET),
          "proxy",
          "transfer",
          Duration.ofSeconds(9),
          Duration.ofSeconds(1),
          ImmutableList.of(
              new InterlinkCompatibilitySettings.Unit(
                  TARGET, 0, 0x3123L, 1 << 20, 512, 4096, "thin")),
          ImmutableList.of(
              new InterlinkCompatibilitySettings.Port(1, "10.0.0.1:3260"),
              new InterlinkCompatibilitySettings.Port(2, "10.0.0.2:3260")));

  final ThreadPoolExecutor threads = (ThreadPoolExecutor) Executors.newCachedThreadPool();
  final InterlinkConnectionManager link;

  /** The recorded events: {@code up}, {@code down}, and messages by number and first byte. */
  final List<String> events = new CopyOnWriteArrayList<>();

  volatile InterlinkCompatibilitySettings terms = TERMS;
  volatile Optional<InterlinkPeer> other = Optional.empty();
  volatile @Nullable InterlinkSession session;

  /** A task that the reading thread runs after each message. */
  volatile Runnable work = () -> {};

  /** The threads that have read messages, in the order of the messages. */
  final List<Thread> readers = new CopyOnWriteArrayList<>();

  private volatile OptionalLong stoppedAt = OptionalLong.empty();
  private final InterlinkPeer self;
  private final InterlinkMessageListener delegate;

  /** Creates a head with the certificate for its name, n1 or n2. */
  TestHead(int node, Certificates certificates) throws IOException {
    this(node, config(certificates, "n" + node));
  }

  /** Creates a head that also forwards all notifications to another listener. */
  public TestHead(int node, Certificates certificates, InterlinkMessageListener delegate)
      throws IOException {
    this(node, config(certificates, "n" + node), delegate);
  }

  TestHead(int node, LinkConfig config) throws IOException {
    this(
        node,
        config,
        new InterlinkMessageListener() {
          @Override
          public void onConnected(InterlinkSession link) {}

          @Override
          public void onMessage(InterlinkSession link, long id, ByteBuffer message) {}

          @Override
          public void onDisconnected(InterlinkSession link, String why) {}
        });
  }

  private TestHead(int node, LinkConfig config, InterlinkMessageListener delegate)
      throws IOException {
    this.delegate = delegate;
    Env steady = StallTolerantClock.env();
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return stoppedAt.orElseGet(steady.ticker()::read);
          }
        };
    var env = new Env(ticker, steady.wallClock(), steady.random(), threads, steady.timer());
    self = peer(node);
    link = InterlinkConnectionManager.start(config, this, this, env);
  }

  static LinkConfig config(Certificates certificates, String name) {
    return new LinkConfig(
        new Endpoint.Tcp("127.0.0.1", 0),
        certificates.file(name + "-cert.pem"),
        certificates.file(name + "-key.pem"),
        certificates.file("ca-cert.pem"));
  }

  /** Returns the peer as the cluster knows it, except for its address. */
  static InterlinkPeer peer(int node) {
    return new InterlinkPeer(node, "n" + node, 10L + node, new Endpoint.Tcp("127.0.0.1", 1));
  }

  /** Introduces another head to this one, at that head's own address. */
  public void setPeer(TestHead head) {
    setPeer(head, head.link.address());
  }

  public void setPeer(TestHead head, Endpoint.Tcp at) {
    InterlinkPeer peer = head.self;
    other = Optional.of(new InterlinkPeer(peer.node(), peer.name(), peer.incarnation(), at));
  }

  /** Returns the current connection, or waits for the next one. */
  InterlinkSession connected() {
    await().until(() -> session != null);
    return session;
  }

  /** Stops the clock, so that the other head never times out, however slow the machine is. */
  void stopClock() {
    stoppedAt = OptionalLong.of(StallTolerantClock.env().ticker().read());
  }

  public Endpoint.Tcp address() {
    return link.address();
  }

  public boolean isUp() {
    return session != null;
  }

  /** Returns whether a message that begins with this byte has arrived. */
  public boolean hasReceived(int first) {
    return receivedCount(first) > 0;
  }

  /** Returns how many messages that begin with this byte have arrived. */
  public long receivedCount(int first) {
    return events.stream()
        .filter(one -> one.startsWith("message ") && one.endsWith(" " + first))
        .count();
  }

  String lastError() {
    return link.status().lastError().orElse("");
  }

  @Override
  public InterlinkPeer self() {
    return self;
  }

  @Override
  public Optional<InterlinkPeer> other() {
    return other;
  }

  @Override
  public InterlinkCompatibilitySettings settings() {
    return terms;
  }

  @Override
  public void onConnected(InterlinkSession now) {
    events.add("up");
    delegate.onConnected(now);
    session = now;
  }

  @Override
  public void onMessage(InterlinkSession from, long id, ByteBuffer message)
      throws ProtocolViolation {
    readers.add(Thread.currentThread());
    events.add("message %d %d".formatted(id, message.get(0)));
    delegate.onMessage(from, id, message);
    Runnable now = work;
    from.begin(_ -> now.run());
  }

  @Override
  public void onDisconnected(InterlinkSession was, String why) {
    session = null;
    events.add("down");
    delegate.onDisconnected(was, why);
  }

  /** Closes the head, and returns when all its threads have ended. */
  @Override
  public void close() throws IOException {
    link.close();
    await().until(() -> threads.getActiveCount() == 0);
    threads.shutdown();
  }
}
