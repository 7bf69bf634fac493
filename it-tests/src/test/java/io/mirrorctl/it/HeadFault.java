package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;

/**
 * A fault that affects one of two nodes that serve LUNs together, and the recovery from that fault.
 */
enum HeadFault {
  KILLED {
    @Override
    void begin(MultiHeadFixture heads, int victim) {
      heads.head(victim).node().kill();
    }

    @Override
    void end(MultiHeadFixture heads, int victim) {
      heads.head(victim).node().restart();
    }
  },
  /** The node stops cleanly, as before an upgrade. */
  ENDED {
    @Override
    void begin(MultiHeadFixture heads, int victim) {
      assertThat(heads.head(victim).node().terminate()).as(heads.logs()).isZero();
    }

    @Override
    void end(MultiHeadFixture heads, int victim) {
      heads.head(victim).node().restart();
    }
  },
  /** The node keeps running, and an operator makes the other node the master. */
  RELIEVED {
    @Override
    void begin(MultiHeadFixture heads, int victim) throws IOException, InterruptedException {
      var _ = heads.head(victim).ask(new NodeRequest.Failover());
    }

    @Override
    void end(MultiHeadFixture heads, int victim) throws IOException, InterruptedException {
      var _ = heads.head(victim).ask(new NodeRequest.Failback());
    }

    @Override
    boolean isLost(MultiHeadFixture heads, int victim) {
      return true;
    }
  },
  STOPPED {
    @Override
    void begin(MultiHeadFixture heads, int victim) {
      heads.head(victim).node().pause();
    }

    @Override
    void end(MultiHeadFixture heads, int victim) {
      heads.head(victim).node().resume();
    }
  },
  WITHOUT_ZOOKEEPER {
    @Override
    void begin(MultiHeadFixture heads, int victim) {
      heads.head(victim).link.cut();
    }

    @Override
    void end(MultiHeadFixture heads, int victim) {
      heads.head(victim).link.restore();
    }
  },
  WITHOUT_INTERLINK {
    @Override
    void begin(MultiHeadFixture heads, int victim) {
      heads.silenceInterlink();
    }

    @Override
    void end(MultiHeadFixture heads, int victim) {
      heads.restoreInterlink();
    }
  },
  WITHOUT_DISKS {
    @Override
    void begin(MultiHeadFixture heads, int victim) {
      heads.head(victim).cutDisks();
    }

    @Override
    void end(MultiHeadFixture heads, int victim) {
      heads.head(victim).restoreDisks();
    }

    @Override
    boolean isLost(MultiHeadFixture heads, int victim) throws IOException, InterruptedException {
      return heads.head(victim).hasNoArray();
    }
  },
  ALONE {
    @Override
    void begin(MultiHeadFixture heads, int victim) {
      heads.cutInterlink();
      heads.head(victim).link.cut();
    }

    @Override
    void end(MultiHeadFixture heads, int victim) {
      heads.head(victim).link.restore();
      heads.restoreInterlink();
    }
  };

  abstract void begin(MultiHeadFixture heads, int victim) throws IOException, InterruptedException;

  /**
   * Injects the fault and, if it causes a failover, waits until the other node is the master of all
   * LUNs.
   */
  void inject(MultiHeadFixture heads, int victim) throws IOException, InterruptedException {
    begin(heads, victim);
    awaitFailover(heads, victim);
  }

  /** Waits until the other node is the master of all LUNs, if this fault causes a failover. */
  void awaitFailover(MultiHeadFixture heads, int victim) {
    if (causesFailover()) {
      await("the other node is the master")
          .ignoreExceptions()
          .atMost(TestTimeout.AFTER)
          .until(() -> isLost(heads, victim) && heads.head(1 - victim).isMaster());
    }
  }

  abstract void end(MultiHeadFixture heads, int victim) throws IOException, InterruptedException;

  /** Returns whether this fault makes the other node the master of all LUNs. */
  boolean causesFailover() {
    return this != WITHOUT_INTERLINK;
  }

  /** Returns whether the node is known to no longer be a master. */
  boolean isLost(MultiHeadFixture heads, int victim) throws IOException, InterruptedException {
    return heads.head(1 - victim).isAlone();
  }
}
