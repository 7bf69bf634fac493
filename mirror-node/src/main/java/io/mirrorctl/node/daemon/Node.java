package io.mirrorctl.node.daemon;

import static java.util.stream.Collectors.toSet;

import com.google.common.io.Closer;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.nbd.server.NbdServer;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.TlsKeys;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.Failure;
import io.mirrorctl.node.cluster.ClusterEvent;
import io.mirrorctl.node.cluster.ClusterSeat;
import io.mirrorctl.node.cluster.PutOutException;
import io.mirrorctl.node.targets.KnownTargets;
import io.mirrorctl.node.targets.LunArrays;
import io.mirrorctl.node.targets.NodeTargets;
import io.mirrorctl.node.targets.WantedTarget;
import io.mirrorctl.node.targets.WantedTargets;
import io.prometheus.metrics.model.snapshots.MetricSnapshots;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/**
 * A node: runs arrays, for itself or together with the other nodes of its cluster, offers them over
 * NBD, and does what commands ask over the control socket.
 *
 * <p>Threading: any thread. Failure: {@link #start} cleans up after itself when it fails.
 */
public final class Node implements Closeable {
  private static final System.Logger LOG = System.getLogger(Node.class.getName());
  private static final long FIRST_PAUSE_MILLIS = 500;
  private static final long LONGEST_PAUSE_MILLIS = 5_000;

  /** A start that is begun then gets into its cluster, or gives up, within another minute. */
  private static final long LAST_TRY_MILLIS = 60_000;

  private final NodeConfig config;
  private final Env env;
  private final Optional<ControlSocket> socket;
  private final EventFeed events;
  private final Optional<ClusterSeat> seat;
  private final NbdExports exports;
  private final NodeArrays arrays;
  private final Optional<NodeTargets> targets;
  private final Optional<TargetNews> news;
  private final Optional<Portals> portals;
  private @Nullable Head head;
  private final NewArrays creation;
  private final Scans scans;
  private final Insight insight;
  private final NodeService service;
  private final Optional<ControlServer> control;
  private final NodeMetrics metrics;
  private final LiveFeed live;
  private final Reminder reminder;
  private final List<NbdServer> nbd = new CopyOnWriteArrayList<>();
  private @Nullable HttpEndpoint http;
  private volatile boolean serves;
  private boolean closed;

  private Node(
      NodeConfig config,
      Optional<ControlSocket> socket,
      EventFeed events,
      Optional<ClusterSeat> seat,
      Env env) {
    this.config = config;
    this.env = env;
    this.socket = socket;
    this.events = events;
    this.seat = seat;
    this.exports = new NbdExports();
    var disks = new Disks(config.diskTls(), "node " + config.name());
    var search = new DiskSearch(config.scan().disks(), disks, env);
    this.creation = new NewArrays(disks, seat, env);
    var announcements = new AnnouncedDisks(disks, search, events, env);
    var starter =
        new ArrayStarter(config.name(), config.diskTimeout(), disks, seat, announcements, env);
    var startup = new StartupArrays(config.arrays(), config.scan());
    var last = new LastDisks(config.scan().last());
    var catalog = new DiskCatalog(search, startup, last, DeviceNames.HOST::all);
    this.arrays =
        new NodeArrays(
            exports, starter, catalog, new NextStart(startup, last, events, env), events, env);
    this.targets =
        targets(
            config,
            new ArraysAsLuns(arrays, new DiskCards(config.name(), arrays, seat), seat, env),
            seat,
            events,
            env);
    this.news = targets.filter(_ -> seat.isPresent()).map(all -> new TargetNews(all, env));
    this.portals =
        targets
            .filter(_ -> !config.targets().portals().isEmpty())
            .map(offered -> new Portals(config.targets(), config.allowed(), offered, env));
    this.scans =
        new Scans(
            config.name(),
            config.scan(),
            catalog,
            new ScanDecision.Looker(seat.map(ClusterSeat::cluster), HostName.ours()),
            arrays,
            env);
    var slots = new SlotNames(config.name(), seat);
    this.insight = new Insight(slots, arrays, scans, announcements, env);
    this.metrics = new NodeMetrics(arrays, scans, slots, targets, env);
    this.live = new LiveFeed(new LiveView(slots, arrays, scans, events, insight, env)::now, env);
    // a new view each time: an old one may answer with what it saw ten minutes ago
    this.reminder =
        new Reminder(
            () -> new LiveView(slots, arrays, scans, events, insight, env).concerns(), env);
    this.service =
        new NodeService(
            slots,
            arrays,
            targets,
            config.targets().wanted().stream().map(WantedTarget::name).collect(toSet()),
            announcements,
            scans,
            events,
            insight,
            this::nbdAddresses,
            new PresentConfig(config, arrays, scans, this::nbdAddresses),
            this::endIscsi,
            env);
    this.control = socket.map(open -> new ControlServer(open, service, env));
  }

  private static Optional<NodeTargets> targets(
      NodeConfig config, LunArrays luns, Optional<ClusterSeat> seat, EventFeed events, Env env) {
    var logins = new ToldLogins(events, env.wallClock());
    return seat.isPresent()
        ? Optional.of(new NodeTargets(config.name(), luns, logins, env))
        : config
            .targets()
            .directory()
            .map(directory -> new NodeTargets(config.name(), directory, luns, logins, env));
  }

  /** Starts a node; it serves when this returns. */
  public static Node start(NodeConfig config, Env env) throws IOException, InterruptedException {
    return start(config, env, () -> false);
  }

  /**
   * As {@link #start(NodeConfig, Env)}; assembles no more arrays once it is not wanted any longer,
   * and fails then. A node that loses its session or is ejected meanwhile starts again, unless
   * something of it is left; it gives up when it is not in its cluster after two minutes.
   *
   * @param unwanted asked before each array, and while the node waits to get into its cluster
   */
  public static Node start(NodeConfig config, Env env, BooleanSupplier unwanted)
      throws IOException, InterruptedException {
    checkTargets(config);
    TlsKeys.keep(); // ZooKeeper's client may be the first to use TLS
    var events = new EventFeed(env.wallClock());
    Optional<ClusterNode.Self> self = config.cluster().map(ClusterSeat::newSelf);
    long lastTry = env.millis() + LAST_TRY_MILLIS;
    long pause = FIRST_PAUSE_MILLIS;
    while (true) {
      IOException failure;
      try {
        Node node = open(config, self, events, env, unwanted);
        Optional<IOException> putOut = node.serveUnlessPutOut(unwanted);
        if (putOut.isEmpty()) {
          return node;
        }
        failure = putOut.get();
      } catch (PutOutException e) {
        failure = e;
      }
      if (unwanted.getAsBoolean() || env.millis() + pause > lastTry) {
        throw ended(failure);
      }
      LOG.log(Level.WARNING, "{0}; node {1} starts again", failure.getMessage(), config.name());
      env.sleep(Duration.ofMillis(pause));
      pause = Math.min(2 * pause, LONGEST_PAUSE_MILLIS);
    }
  }

  /** Nothing brings a node back that did not get to serve. */
  private static IOException ended(IOException failure) {
    return new CommandException(
        ExitCode.FAILED, failure.getMessage() + "; the node has ended, so start it again", failure);
  }

  /**
   * Closes the node if it does not get to serve.
   *
   * @return why it does not, if it was put out of its cluster and nothing of it is left
   */
  private Optional<IOException> serveUnlessPutOut(BooleanSupplier unwanted)
      throws IOException, InterruptedException {
    try {
      serve(unwanted);
      return Optional.empty();
    } catch (IOException | InterruptedException | RuntimeException | Error e) {
      Optional<String> putOut = seat.flatMap(ClusterSeat::putOut);
      Optional<String> over = seat.flatMap(ClusterSeat::over);
      boolean mayTryAgain = closeAfter(e, putOut);
      if (over.isEmpty() || !(e instanceof IOException)) {
        throw e;
      }
      var failure = new IOException(over.get(), e); // e may report any consequence of this
      if (mayTryAgain) {
        return Optional.of(failure);
      }
      throw ended(failure);
    }
  }

  /** Whether the node was put out of its cluster and nothing of it is left. */
  private boolean closeAfter(Throwable failure, Optional<String> putOut) {
    try (Node _ = this) {
      if (putOut.isPresent()) {
        arrays.halted(putOut.get());
        seat.get().awaitSilence();
      }
      return putOut.isPresent();
    } catch (IOException e) {
      failure.addSuppressed(e);
      return false;
    }
  }

  /** A node in its cluster, if it has one, that does not serve yet. */
  private static Node open(
      NodeConfig config,
      Optional<ClusterNode.Self> self,
      EventFeed events,
      Env env,
      BooleanSupplier unwanted)
      throws IOException {
    Optional<ControlSocket> socket =
        config.socket().isPresent()
            ? Optional.of(ControlSocket.open(config.socket().get()))
            : Optional.empty();
    HttpEndpoint http = null;
    try {
      if (config.http().isPresent()) { // it may take long to get into the cluster
        http = HttpEndpoint.start(config.http().get(), new Joining(config.name()), env);
      }
      Optional<ClusterSeat> seat =
          self.isPresent()
              ? Optional.of(takeSeat(config, self.get(), events, env, unwanted))
              : Optional.empty();
      Node node = new Node(config, socket, events, seat, env);
      node.http = http;
      return node;
    } catch (IOException | RuntimeException | Error e) {
      try (Closeable _ = closing(socket);
          HttpEndpoint _ = http) {
        throw e;
      }
    }
  }

  /** The status of a node that is not in its cluster yet. */
  private record Joining(String name) implements HttpEndpoint.Source {
    @Override
    public MetricSnapshots metrics() {
      return MetricSnapshots.builder().build();
    }

    @Override
    public List<String> notReady() {
      return List.of("node %s is not in its cluster yet".formatted(name));
    }
  }

  /**
   * Looks at what a configuration says about iSCSI, as a start does.
   *
   * @throws IOException if no node can start with it, saying why
   */
  public static void checkTargets(NodeConfig config) throws IOException {
    TargetConfig targets = config.targets();
    boolean isWanted = !targets.portals().isEmpty() || !targets.wanted().isEmpty();
    if (targets.interlink().isPresent()
        && (config.cluster().isEmpty() || targets.portals().isEmpty())) {
      throw new CommandException(
          ExitCode.USAGE,
          "node %s has no use for --interlink: only nodes of a cluster that serve iSCSI do; add --cluster and --iscsi, or leave it out"
              .formatted(config.name()));
    }
    if (targets.interlink().isPresent()) {
      targets.interlink().get().check(config.name());
    }
    if (config.cluster().isPresent()) {
      if (isWanted && targets.portals().isEmpty()) {
        throw new CommandException(
            ExitCode.USAGE,
            "node %s cannot make the targets of its configuration: in a cluster a node that serves iSCSI does that; add --iscsi, or leave targets out"
                .formatted(config.name()));
      }
    } else if (isWanted && targets.directory().isEmpty()) {
      throw new CommandException(
          ExitCode.USAGE,
          "node %s cannot serve iSCSI: it has no directory for its targets"
              .formatted(config.name()));
    }
  }

  private static ClusterSeat takeSeat(
      NodeConfig config, ClusterNode.Self self, EventFeed events, Env env, BooleanSupplier unwanted)
      throws IOException {
    return ClusterSeat.take(
        config.cluster().orElseThrow(), self, env, event -> tell(event, events, env), unwanted);
  }

  private static void tell(ClusterEvent event, EventFeed events, Env env) {
    NodeEvent told = NodeEvent.of(env.wallClock().instant(), event);
    LOG.log(
        event.trouble() ? Level.WARNING : Level.INFO, "{0}: {1}", told.event(), told.sentence());
    events.tell(told);
  }

  private void serve(BooleanSupplier unwanted) throws IOException, InterruptedException {
    if (http != null) {
      http.tell(new Told());
    }
    if (seat.isPresent()) {
      news.orElseThrow().begin(seat.get().node());
    } else {
      loadTargets();
    }
    for (NodeRequest.Assemble array : config.arrays()) {
      if (unwanted.getAsBoolean()) {
        throw new InterruptedIOException("node %s was told to stop".formatted(name()));
      }
      arrays.assemble(array, Optional.empty());
    }
    scans.begin(unwanted);
    Optional<WantedTargets> wanted =
        targets
            .filter(_ -> !config.targets().wanted().isEmpty())
            .map(made -> new WantedTargets(config.targets().wanted(), made));
    if (wanted.isPresent() && seat.isEmpty()) {
      var _ = WantedLuns.make(wanted.get(), events, env);
    }
    if (unwanted.getAsBoolean()) {
      throw new InterruptedIOException("node %s was told to stop".formatted(name()));
    }
    if (!config.nbd().isEmpty()) {
      var _ = export(config.nbd().toArray(Endpoint[]::new));
    }
    if (seat.isPresent()) {
      keepSeat(seat.get(), wanted, unwanted);
    } else if (portals.isPresent()) {
      portals.get().open(Portals.Side.SINGLE, targets.orElseThrow()::servedAt);
    }
    insight.start();
    reminder.start();
    control.ifPresent(ControlServer::start);
    serves = true;
  }

  private void loadTargets() throws IOException {
    if (targets.isEmpty()) {
      return;
    }
    try {
      targets.get().load();
    } catch (IOException e) {
      if (!config.targets().portals().isEmpty()) {
        throw e;
      }
      LOG.log(Level.WARNING, "no iSCSI targets: {0}", e.getMessage());
    }
  }

  private void keepSeat(ClusterSeat seat, Optional<WantedTargets> wanted, BooleanSupplier unwanted)
      throws IOException {
    // the news first: NBD clients must not write to an array that became a LUN meanwhile
    List<ClusterSeat.Tenant> tenants = new ArrayList<>(List.of(news.orElseThrow(), arrays));
    if (portals.isPresent()) {
      head =
          new Head(
              name(),
              targets.orElseThrow(),
              portals.get(),
              wanted,
              config.targets().interlink(),
              events,
              env);
      head.begin(seat.node(), unwanted);
      tenants.add(head);
    }
    seat.keep(new ClusterServices(tenants));
  }

  private void endIscsi() {
    if (head != null) {
      head.close();
    }
  }

  /** What the node reports over HTTP. */
  private final class Told implements HttpEndpoint.Source {
    @Override
    public MetricSnapshots metrics() {
      return metrics.collect(notReady().isEmpty(), portals.map(Portals::traffic).orElse(Map.of()));
    }

    @Override
    public List<String> notReady() {
      return serves
          ? new Readiness(config, arrays, scans, seat).missing()
          : List.of("node %s is starting, or stopping".formatted(name()));
    }

    @Override
    public Optional<LiveFeed> live() {
      return Optional.of(live);
    }
  }

  public String name() {
    return config.name();
  }

  /** The control socket, if it has one. */
  public Optional<Path> socket() {
    return socket.map(ControlSocket::path);
  }

  /** Does what a command would ask for over the control socket. */
  public <A> A ask(NodeRequest<A> request) throws IOException {
    try {
      return service.serve(request, NodeService.Listener.NOBODY);
    } catch (DeviceException e) {
      throw advised(e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /**
   * Makes an array and takes it into use.
   *
   * @throws IOException if it was not made, or, as the message says, made and not taken into use
   */
  public void create(NewArray wanted) throws IOException {
    NewArray named = wanted.withNames(Disks::name);
    arrays.checkFree(named.name());
    try {
      creation.make(named);
    } catch (DeviceException e) {
      throw advised(e);
    }
    try {
      var _ =
          ask(new NodeRequest.Assemble(named.name(), named.allDisks(), false, false, false, false));
    } catch (IOException e) {
      throw new IOException(
          "%s is made, and not in use yet: %s".formatted(named.name(), e.getMessage()), e);
    }
  }

  private static DeviceException advised(DeviceException e) {
    return new DeviceException(e.failure(), Failure.of(e).text(), e);
  }

  /**
   * An array for programs in this process; closing it does nothing. While the array is out of use
   * its requests fail. Once it is back, the next flush fails if something was written before that
   * was not flushed.
   */
  public BlockDevice device(String array) throws IOException {
    return new ProgramDevice(arrays, arrays.find(array));
  }

  /**
   * Calls a listener for each event from now on, in order, on a thread of its own.
   *
   * @return ends that when it is closed; the node's end does, too
   */
  public Closeable listen(Consumer<NodeEvent> listener) {
    return events.tellAll(listener, env.io());
  }

  /**
   * Offers all arrays over NBD, those to come too.
   *
   * @return where, with the ports that the system chose
   */
  public synchronized List<Endpoint> export(Endpoint... addresses) throws IOException {
    if (closed) {
      throw ArrayException.failed("node %s has stopped".formatted(name()));
    }
    NbdServer server =
        NbdServer.start(
            NbdServerConfig.on(addresses).withTls(config.tls()).withAllowed(config.allowed()),
            exports,
            env);
    nbd.add(server);
    return server.addresses();
  }

  /** Where NBD clients find it, with the ports that the system chose. */
  public List<Endpoint> nbdAddresses() {
    return nbd.stream().flatMap(server -> server.addresses().stream()).toList();
  }

  /**
   * Where iSCSI initiators find it, with the ports that the system chose; empty while another node
   * of its cluster serves them.
   */
  public List<Endpoint> iscsiAddresses() {
    return portals.map(Portals::addresses).orElse(List.of());
  }

  /** Where it reports its status, with the port that the system chose. */
  public Optional<HttpAddress> httpAddress() {
    return Optional.ofNullable(http).map(HttpEndpoint::address);
  }

  /** What the process prints when it serves. */
  public String readyLine() {
    return "ready name=%s socket=%s nbd=%s%s%s%s"
        .formatted(
            name(),
            socket().map(Path::toString).orElse(""),
            list(nbdAddresses()),
            portals.isEmpty() ? "" : " iscsi=" + list(iscsiAddresses()) + servingNodes(),
            httpAddress().map(address -> " http=" + address).orElse(""),
            seat.map(s -> " zookeeper=" + s.zookeeper()).orElse(""));
  }

  private String servingNodes() {
    if (seat.isEmpty()) {
      return "";
    }
    List<String> all = targets.map(NodeTargets::known).map(KnownTargets::portals).orElse(List.of());
    return " iscsi-head="
        + targets.map(NodeTargets::known).flatMap(KnownTargets::head).orElse("")
        + (all.isEmpty() ? "" : " iscsi-portals=" + String.join(",", all));
  }

  private static String list(List<Endpoint> addresses) {
    return addresses.stream().map(Endpoint::toString).collect(Collectors.joining(","));
  }

  /**
   * Stops the node: requests of clients and initiators are finished, the arrays are stopped and say
   * so in their superblocks, the node leaves its cluster, and everything is closed. That the node
   * does not get on with leaving, as ZooKeeper is away, holds this up no longer than about a
   * minute.
   */
  @Override
  public synchronized void close() throws IOException {
    if (closed) {
      return;
    }
    closed = true;
    serves = false;
    insight.close();
    reminder.close();
    seat.ifPresent(ClusterSeat::prepareToLeave);
    end();
    LOG.log(Level.INFO, "node {0} has stopped", name());
  }

  /**
   * Ends the node without leaving its cluster: to the other nodes, and on the disks of shared
   * arrays, it looks as if the process had been killed. Its I/O has ended when this returns. Arrays
   * that it has for itself are stopped.
   */
  public synchronized void kill() {
    if (closed) {
      return;
    }
    closed = true;
    serves = false;
    insight.close();
    reminder.close();
    seat.ifPresent(ClusterSeat::kill);
    arrays.halted("the node was killed");
    try {
      end();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "node {0} was killed: {1}", name(), e.getMessage());
    }
  }

  /** Whatever cannot be closed, the arrays are stopped. */
  private void end() throws IOException {
    arrays.aboutToStop();
    try (Closer inReverse = Closer.create()) {
      if (http != null) {
        inReverse.register(http);
      }
      inReverse.register(events::close);
      socket.ifPresent(inReverse::register);
      seat.ifPresent(inReverse::register);
      targets.ifPresent(inReverse::register);
      inReverse.register(arrays::end);
      nbd.reversed().forEach(inReverse::register);
      portals.ifPresent(inReverse::register);
      inReverse.register(this::endIscsi);
      control.ifPresent(inReverse::register);
    }
  }

  private static Closeable closing(Optional<? extends Closeable> part) {
    return part.<Closeable>map(open -> open).orElse(() -> {});
  }
}
