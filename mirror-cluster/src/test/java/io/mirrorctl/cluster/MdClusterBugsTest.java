package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.SearchTime;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.resync.SyncSpeed;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Bugs that Linux md-cluster had. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class MdClusterBugsTest {
  private static final SearchTime NONE =
      unseen -> {
        throw unseen;
      };
  private static final int ROUNDS = 10;
  private static final long LONG_MILLIS = 3000;

  @TempDir Path directory;

  /**
   * A12: a resync, a local command and a message deadlock, because two locks are taken in opposite
   * order. Corresponds to mdadm's test 23rdev-lifetime.
   */
  @Tag("slow")
  @Test
  void a12ConcurrentMemberChangesDuringARebuildDoNotDeadlock() throws Exception {
    try (ClusterRig rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node one = rig.node(1);
      ClusterRig.Node two = rig.node(2);
      for (ClusterRig.Node node : List.of(one, two)) {
        node.array().sync().speed(new SyncSpeed(1000, 1000));
      }
      String lost = rig.files().get(1).toString();
      one.array().array().members().fail(lost);
      one.array().array().members().remove(lost);
      one.array().add(one.open(rig.newDisk("filled")), false, NONE);
      await()
          .atMost(ClusterRig.AWAIT_TIMEOUT)
          .until(() ->
              one.array().sync().progress().isPresent()
                  || two.array().sync().progress().isPresent());

      CompletableFuture<Void> here = addAndRemoveSpare(one, rig.newDisk("x"));
      CompletableFuture<Void> there = addAndRemoveSpare(two, rig.newDisk("y"));

      here.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      there.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      assertThat(one.states()).containsOnlyOnce("recovering");
      assertThat(one.halts()).isEmpty();
      assertThat(two.halts()).isEmpty();
    }
  }

  /** Runs the work on its own thread, because the common pool of a small machine has only one. */
  private static CompletableFuture<Void> inParallel(Runnable work) {
    return CompletableFuture.runAsync(work, Env.system().io());
  }

  /** Adds and removes a spare. */
  private static CompletableFuture<Void> addAndRemoveSpare(ClusterRig.Node node, Path disk) {
    return inParallel(() -> {
      try {
        for (int round = 0; round < ROUNDS; round++) {
          node.array().add(node.open(disk), true, NONE);
          node.array().array().members().remove(disk.toString());
        }
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    });
  }

  /** A17: assembling takes a cluster-wide lock, and nodes are fenced because they wait for it. */
  @Tag("slow")
  @Test
  void a17NodesThatWaitLongToAssembleAreNotEjected() throws Exception {
    try (ClusterRig rig = ClusterRig.start(directory, 4)) {
      ClusterRig.Node one = rig.node(1);
      List<ClusterRig.Node> late = List.of(rig.member(2), rig.member(3));
      var holds = new CountDownLatch(1);
      MemberFile slow = one.open(rig.newDisk("slow"));
      slow.hook((_, _) -> {
        if (holds.getCount() > 0) {
          holds.countDown();
          sleep();
        }
      });
      // The node writes to that disk while it holds the token.
      CompletableFuture<Void> change = inParallel(() -> add(one, slow));
      holds.await();

      List<CompletableFuture<Void>> joins =
          late.stream().map(node -> inParallel(() -> assemble(node))).toList();

      change.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      for (CompletableFuture<Void> join : joins) {
        join.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      }
      one.awaitMembers(one, late.get(0), late.get(1));
      assertThat(late).allMatch(node -> node.halts().isEmpty());
    }
  }

  private static void sleep() {
    try {
      Thread.sleep(LONG_MILLIS);
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }

  private static void add(ClusterRig.Node node, MemberFile disk) {
    try {
      node.array().add(disk, false, NONE);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static void assemble(ClusterRig.Node node) {
    try {
      node.assemble();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
