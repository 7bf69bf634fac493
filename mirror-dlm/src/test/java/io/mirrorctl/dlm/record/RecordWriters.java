package io.mirrorctl.dlm.record;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.Standing;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePeers.Peer;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperPeers;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ConcurrentSkipListSet;

/** Cluster members on a real ZooKeeper server, whose commits a test can interleave with faults. */
public final class RecordWriters implements AutoCloseable {
  private final ZooKeeperPeers peers;
  private final Set<Long> view = new ConcurrentSkipListSet<>();
  private volatile long nextIncarnation = 1;

  /** A step that a test inserts before a commit. */
  @FunctionalInterface
  public interface Step {
    void run() throws IOException;
  }

  public RecordWriters(EmbeddedZooKeeper server) {
    this.peers = new ZooKeeperPeers(server);
  }

  /** Adds a new incarnation of the node with this number. */
  public synchronized Writer join(int number) {
    long incarnation = nextIncarnation;
    nextIncarnation = incarnation + 1;
    view.add(incarnation);
    var writer = new Writer(peers.peer(), number, incarnation);
    writer.commit(new StoreOp.Create(writer.entry(), Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT));
    return writer;
  }

  @Override
  public void close() {
    peers.close();
  }

  /** One incarnation of a node. */
  public final class Writer implements Standing {
    private final Peer peer;
    private final int number;
    private final long incarnation;
    private final Queue<Step> steps = new ConcurrentLinkedQueue<>();
    private volatile Optional<String> end = Optional.empty();

    private Writer(Peer peer, int number, long incarnation) {
      this.peer = peer;
      this.number = number;
      this.incarnation = incarnation;
    }

    public Lockspace.Node context() {
      return new Lockspace.Node(peer.store(), peer.loop(), peer.env(), this);
    }

    public Peer peer() {
      return peer;
    }

    /** Runs a step just before this node's next attempt to commit a change of a record. */
    public void beforeNextCommit(Step step) {
      steps.add(step);
    }

    /**
     * Loses the response to this node's next change of a record, after the server has committed it.
     *
     * @param meanwhile runs before this node tries to determine the outcome
     */
    public void loseNextResponse(Step meanwhile) {
      steps.add(() -> peer.loseNextAnswer(true));
      steps.add(meanwhile);
    }

    /** Ends this node's membership without its knowledge. */
    public void eject() {
      view.remove(incarnation);
      commit(new StoreOp.Put(entry(), Bytes.EMPTY, 0));
    }

    public void commit(StoreOp op) {
      assertThat(peer.store().commit(List.of(op)).join())
          .isInstanceOf(CommitResult.Committed.class);
    }

    private String entry() {
      return "/member-" + incarnation;
    }

    @Override
    public StoreOp.Check check() {
      try {
        Step step = steps.poll();
        if (step != null) {
          step.run();
        }
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
      return new StoreOp.Check(entry(), 0);
    }

    @Override
    public int node() {
      return number;
    }

    @Override
    public long incarnation() {
      return incarnation;
    }

    @Override
    public Set<Long> view() {
      return Set.copyOf(view);
    }

    @Override
    public long nextIncarnation() {
      return nextIncarnation;
    }

    @Override
    public Optional<String> end() {
      return end;
    }

    @Override
    public void membershipRevoked(String found) {
      end = Optional.of(found);
    }
  }
}
