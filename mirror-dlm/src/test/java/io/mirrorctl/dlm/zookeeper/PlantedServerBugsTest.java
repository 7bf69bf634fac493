package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import org.junit.jupiter.api.Test;

/** Plants bugs in the rules that keep a ZooKeeper server from voting without its data. */
@PlantsBugs
class PlantedServerBugsTest {
  private static final String TEST = "dlm.zookeeper.DamagedServerTest#";
  private static final String ELECTED = "the stale server was elected";

  @Test
  void dataIsSetAsideWithoutAFreshWrite() throws Exception {
    PlantedBug.of(
            "a ZooKeeper server sets its data aside without a fresh write",
            "dlm/zookeeper/EnsembleMember",
            "if (FreshWriteProbe.succeeds(config, env))",
            "if (true)")
        .assertFoundBy(TEST + "aTruncatedLogIsKeptUntilTheOthersHaveCommittedAWrite", "too early");
  }

  @Test
  void aTruncatedLogIsAccepted() throws Exception {
    PlantedBug.of(
            "a ZooKeeper server votes with a truncated log",
            "dlm/zookeeper/ServerDataCheck",
            "last >= flushed",
            "true")
        .assertFoundBy(TEST + "aTruncatedLogIsKeptUntilTheOthersHaveCommittedAWrite", ELECTED);
  }

  @Test
  void aRestartForgetsThatTheCopyIsUnfinished() throws Exception {
    PlantedBug.of(
            "a ZooKeeper server votes with an unfinished copy",
            "dlm/zookeeper/DataLossGuardedQuorumPeer",
            "if (data.isCopying())",
            "if (false)")
        .assertFoundBy(TEST + "anUnfinishedCopyDoesNotVoteAfterARestart", ELECTED);
  }

  @Test
  void theDataOfARetiredServerIsTrusted() throws Exception {
    PlantedBug.of(
            "a retired ZooKeeper server votes with its old data",
            "dlm/zookeeper/ServerDataCheck",
            "if (data.isOutdated())",
            "if (false)")
        .assertFoundBy(TEST + "aRetiredServerDoesNotVoteWithItsOldData", ELECTED);
  }
}
