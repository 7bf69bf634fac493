package io.mirrorctl.attach.failover;

import com.google.common.base.Ticker;
import io.mirrorctl.attach.AttachmentService;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.failover.FailoverConfig.Nodes;
import io.mirrorctl.attach.failover.FailoverDirectory.File;
import io.mirrorctl.attach.failover.FailoverDirectory.Request;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.failover.FailoverLeases;
import io.mirrorctl.nbd.failover.FailoverRequest.Enrollment;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.node.host.Systemd;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;

/**
 * The part of the host's supervisor that holds arrays or stands by for them. It runs a {@link
 * FailoverCandidate} for each array whose {@link FailoverDirectory} contains a request.
 */
public final class FailoverSupervisor {
  private static final System.Logger LOG = System.getLogger(FailoverSupervisor.class.getName());

  private static final Duration POLL_INTERVAL = Duration.ofMillis(500);
  private static final Duration DISCOVERY_INTERVAL = Duration.ofSeconds(30);

  /** Queries a node for all nodes that serve an array, and fails unless that node runs it. */
  public interface Discovery {
    Nodes query(Path socket, String array) throws IOException, InterruptedException;
  }

  /** Returns this host's enrollment for an array, without contacting a node. */
  public interface Identity {
    Enrollment enrollment(FailoverConfig config) throws IOException;
  }

  private final Identity identity;
  private final Installation installation;
  private final AttachmentService attachments;
  private final Discovery discovery;
  private final Env env;
  private final Map<FailoverDirectory, Entry> entries = new ConcurrentHashMap<>();
  private final Map<String, String> loggedErrors = new ConcurrentHashMap<>();

  /** The leases that are renewed together, by the control socket or the nodes that they use. */
  private final Map<Object, LeaseGroup> groups = new HashMap<>();

  private FailoverSupervisor(
      AttachmentService attachments,
      Discovery discovery,
      Identity identity,
      Installation installation,
      Env env) {
    this.identity = identity;
    this.installation = installation;
    this.attachments = attachments;
    this.discovery = discovery;
    this.env = env;
  }

  /** Resumes the renewals of this host's leases, and watches for requests from then on. */
  public static void start(
      AttachmentService attachments,
      Discovery discovery,
      Identity identity,
      Installation installation,
      Env env) {
    var supervisor = new FailoverSupervisor(attachments, discovery, identity, installation, env);
    attachments.stayRunningWhile(FailoverSupervisor::isNeeded);
    supervisor.scan();
    var _ = env.repeat("check for failover requests", POLL_INTERVAL, supervisor::scan);
  }

  private static boolean isNeeded() {
    try {
      return Files.isDirectory(PodLease.DRIVER_DIRECTORY)
          || directories().stream().anyMatch(files -> files.exists(File.REQUEST));
    } catch (IOException e) {
      return true;
    }
  }

  private static List<FailoverDirectory> directories() throws IOException {
    return Stream.concat(
            FailoverDirectory.allIn(FailoverDirectory.ROOT).stream(),
            FailoverDirectory.allIn(AttachmentStateRecord.PODS_DIRECTORY).stream())
        .toList();
  }

  private synchronized void scan() {
    try {
      directories().forEach(this::visit);
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot list the failover requests", e);
    }
  }

  private void visit(FailoverDirectory files) {
    String array = files.array();
    try {
      Entry entry = entries.get(files);
      if (entry != null) {
        entry.pollSoon();
        return;
      }
      Optional<Request> request = files.request();
      if (request.isPresent() && request.get() != Request.RUN && files.read(File.LEASE).isEmpty()) {
        files.delete(File.REQUEST); // Nothing has been started.
      } else if (request.isPresent()) {
        entries.put(files, new Entry(array, files));
      }
      loggedErrors.remove(array);
    } catch (IOException | IllegalArgumentException e) {
      logOnce(array, e);
      abandonIfLeaving(files);
    }
  }

  /**
   * Lets a host leave although its files are damaged. The guard kills the services, the lease runs
   * out, and the caller's detach removes the device.
   */
  private static void abandonIfLeaving(FailoverDirectory files) {
    try {
      if (files.request().filter(request -> request != Request.RUN).isPresent()) {
        for (File file : List.of(File.DEADLINE, File.STARTED, File.LEASE, File.REQUEST)) {
          files.delete(file);
        }
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "the next scan tries again", e);
    }
  }

  private void logOnce(String array, Exception e) {
    if (!e.toString().equals(loggedErrors.put(array, e.toString()))) {
      LOG.log(Level.ERROR, "{0}: this host cannot take part in failover: {1}", array, e.toString());
    }
  }

  private static long hostId() throws IOException {
    return UUID.fromString(Files.readString(Path.of("/proc/sys/kernel/random/boot_id")).strip())
        .getMostSignificantBits();
  }

  private final class LeaseGroup {
    private final Ticker clock = new BootClock();
    private final FailoverLeases leases;
    private Nodes nodes;
    private List<FailoverClient> clients;

    LeaseGroup(Nodes first) {
      nodes = first.withoutExport();
      clients = nodes.clients(env);
      Loop loop =
          env.loops()
              .start(
                  "failover-leases",
                  (_, e) -> LOG.log(Level.ERROR, "a step of a failover lease has failed", e));
      leases = new FailoverLeases(clients, clock, loop, env);
    }

    synchronized void update(Nodes discovered) {
      Nodes next = discovered.withoutExport();
      if (!next.equals(nodes)) {
        List<FailoverClient> previous = clients;
        nodes = next;
        clients = next.clients(env);
        leases.setNodes(clients);
        previous.forEach(FailoverClient::close);
      }
    }
  }

  /** One array. Its work runs on threads of its own, so that it cannot delay another array. */
  private final class Entry {
    private final FailoverConfig config;
    private final FailoverDirectory files;
    private final FailoverCandidate candidate;
    private final LeaseGroup group;
    private final AtomicBoolean polling = new AtomicBoolean();
    private final AtomicBoolean discovering = new AtomicBoolean();
    private final Future<?> discoveries;
    private volatile Nodes nodes;

    Entry(String array, FailoverDirectory files) throws IOException {
      this.files = files;
      config =
          FailoverConfig.decode(
              array,
              files.servesPods()
                  ? files.read(File.CONFIG).orElse("")
                  : Files.readString(Path.of(FailoverConfig.file(array))));
      nodes = files.servesPods() ? config.nodes() : config.currentNodes();
      Object source = config.socket().isPresent() ? config.socket().get() : nodes.withoutExport();
      group = groups.computeIfAbsent(source, _ -> new LeaseGroup(nodes));
      var device = new SupervisedDevice(config, () -> nodes, attachments, env);
      candidate = new FailoverCandidate(config, files, device, lease -> role(device, lease), env);
      candidate.start(group.leases, enrollment(), hostId());
      discoveries =
          env.repeat("discover the nodes of " + array, DISCOVERY_INTERVAL, this::discover);
      env.ioWhenPossible(this::discover);
    }

    private HostRole role(SupervisedDevice device, FailoverController.Reports lease) {
      return files.servesPods()
          ? new PodController(config.array(), files, device, lease, env)
          : new FailoverController(
              config,
              files,
              device,
              Systemd.LOCAL,
              installation,
              new HealthCommand(env),
              lease,
              group.clock,
              env);
    }

    private Enrollment enrollment() throws IOException {
      return files.servesPods()
          ? new Enrollment(
              config.uuid(), config.array(), config.host().orElseThrow(), FailoverSettings.FOR_PODS)
          : identity.enrollment(config);
    }

    void pollSoon() {
      if (polling.compareAndSet(false, true)) {
        env.ioWhenPossible(this::poll);
      }
    }

    private void poll() {
      try {
        if (!candidate.poll()) {
          discoveries.cancel(false);
          entries.remove(files, this);
        }
      } catch (IOException e) {
        logOnce(config.array(), e);
      } finally {
        polling.set(false);
      }
    }

    private void discover() {
      if (config.socket().isEmpty() || !discovering.compareAndSet(false, true)) {
        return;
      }
      try {
        Nodes found = discovery.query(config.socket().get(), config.array());
        group.update(found);
        nodes = found;
        if (!files.servesPods()) {
          files.write(File.NODES, nodes.encode());
        }
      } catch (IOException e) {
        LOG.log(Level.DEBUG, "the known nodes are kept", e);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      } finally {
        discovering.set(false);
      }
    }
  }
}
