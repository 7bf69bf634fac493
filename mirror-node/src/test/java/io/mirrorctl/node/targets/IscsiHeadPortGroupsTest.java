package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.PortGroup;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import io.mirrorctl.scsi.state.LunRecord;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

class IscsiHeadPortGroupsTest {
  private static final UUID ARRAY = new UUID(1, 2);

  /**
   * Linux multipath chooses a preferred group over an optimized one. It would therefore return to a
   * head that an operator has just relieved, or that has not become the master again yet.
   */
  @ParameterizedTest
  @EnumSource(IscsiTargetMultipathMode.class)
  void initiatorsAreNotSentToThePreferredHeadWhileAnotherIsTheMaster(
      IscsiTargetMultipathMode mode) {
    IscsiHeadsSnapshot heads = IscsiHeadsSnapshot.of(List.of(head(1), head(2)));
    var groups =
        new IscsiHeadPortGroups(
            ARRAY,
            mode,
            1,
            () -> heads,
            new ScsiCommandForwarder(_ -> Optional.empty(), Env.system()));
    LunMasterAssignment preferring1 = LunMasterAssignment.NONE.withPreferred(1);

    assertThat(groups.groupsFor(recordWithMaster(preferring1, heads, 2)))
        .noneMatch(PortGroup::preferred);
    assertThat(groups.groupsFor(recordWithMaster(preferring1, heads, 1)))
        .filteredOn(PortGroup::preferred)
        .extracting(PortGroup::tag)
        .containsExactly(1);
  }

  /** The Linux initiator does this at login, and the operator's choice must survive it. */
  @Test
  void anInitiatorsChoiceOfMasterDoesNotChangeThePreferredHead() {
    IscsiHeadsSnapshot heads = IscsiHeadsSnapshot.of(List.of(head(1), head(2)));
    var groups =
        new IscsiHeadPortGroups(
            ARRAY,
            IscsiTargetMultipathMode.ACTIVE_ACTIVE,
            1,
            () -> heads,
            new ScsiCommandForwarder(_ -> Optional.empty(), Env.system()));

    LunMasterAssignment roles =
        groups
            .withMaster(recordWithMaster(LunMasterAssignment.NONE.withPreferred(1), heads, 1), 2)
            .orElseThrow()
            .roles();

    assertThat(roles.master()).map(LunMasterAssignment.Master::group).contains(2);
    assertThat(roles.preferred()).contains(1);
  }

  /** Returns the access states in the order of the port groups. */
  private static List<AccessState> states(IscsiHeadPortGroups groups, LunRecord record) {
    return groups.groupsFor(record).stream().map(PortGroup::state).toList();
  }

  @ParameterizedTest
  @EnumSource(IscsiTargetMultipathMode.class)
  void pathStatesDependOnTheMasterTheArrayAndTheInterlink(IscsiTargetMultipathMode mode) {
    IscsiHeadsSnapshot both = IscsiHeadsSnapshot.of(List.of(head(1), head(2)));
    LunRecord assignment = recordWithMaster(LunMasterAssignment.NONE, both, 1);
    var now = new AtomicReference<>(both);
    var time = new AtomicLong();
    Env system = Env.system();
    var env =
        new Env(
            new Ticker() {
              @Override
              public long read() {
                return time.get();
              }
            },
            system.wallClock(),
            system.random(),
            system.io(),
            system.timer());
    var link = new ScsiCommandForwarder(_ -> Optional.empty(), env);
    var groups = new IscsiHeadPortGroups(ARRAY, mode, 1, now::get, link);

    assertThat(states(groups, assignment))
        .containsExactly(AccessState.OPTIMIZED, mode.nonMasterState());

    now.set(both.withLiveness(incarnation -> incarnation == 2));
    assertThat(states(groups, assignment))
        .as("the other head is down")
        .containsExactly(AccessState.OPTIMIZED, AccessState.UNAVAILABLE);

    now.set(both.with(entry(1, List.of())));
    assertThat(states(groups, assignment))
        .as("the master has lost the array")
        .containsExactly(
            mode == IscsiTargetMultipathMode.PROXY
                ? mode.nonMasterState()
                : AccessState.UNAVAILABLE,
            mode.nonMasterState());

    now.set(both.with(entry(2, List.of())));
    assertThat(states(groups, assignment))
        .as("the other head has lost the array")
        .containsExactly(
            AccessState.OPTIMIZED,
            mode == IscsiTargetMultipathMode.PROXY
                ? mode.nonMasterState()
                : AccessState.UNAVAILABLE);

    now.set(both.with(entry(1, List.of())).with(entry(2, List.of())));
    assertThat(states(groups, assignment))
        .as("both have lost it")
        .containsExactly(AccessState.UNAVAILABLE, AccessState.UNAVAILABLE);

    now.set(both);
    time.addAndGet(Duration.ofSeconds(3).toNanos());
    assertThat(states(groups, assignment))
        .as("the interlink has been down for 3 s")
        .containsExactly(
            AccessState.OPTIMIZED,
            mode == IscsiTargetMultipathMode.PROXY
                ? AccessState.UNAVAILABLE
                : mode.nonMasterState());

    now.set(both.with(entry(1, List.of())));
    assertThat(states(groups, assignment))
        .as("the master has lost the array, and the interlink is down")
        .containsExactly(
            AccessState.UNAVAILABLE,
            mode == IscsiTargetMultipathMode.PROXY
                ? AccessState.UNAVAILABLE
                : mode.nonMasterState());
  }

  /** Each head reports all paths to initiators, and initiators use the latest report. */
  @Test
  void allHeadsReportThatOnlyTheInterlinkedHeadsReachTheMaster() {
    IscsiHeadsSnapshot three = IscsiHeadsSnapshot.of(List.of(head(1), head(2), head(3)));
    LunRecord assignment = recordWithMaster(LunMasterAssignment.NONE, three, 1);
    LunRecord thirdAsMaster = recordWithMaster(LunMasterAssignment.NONE, three, 3);
    for (int own = 1; own <= 3; own++) {
      var link = new ScsiCommandForwarder(_ -> Optional.empty(), Env.system());
      var groups =
          new IscsiHeadPortGroups(ARRAY, IscsiTargetMultipathMode.PROXY, own, () -> three, link);

      assertThat(states(groups, assignment))
          .containsExactly(
              AccessState.OPTIMIZED, AccessState.NON_OPTIMIZED, AccessState.UNAVAILABLE);
      assertThat(states(groups, thirdAsMaster))
          .containsExactly(AccessState.UNAVAILABLE, AccessState.UNAVAILABLE, AccessState.OPTIMIZED);
    }
  }

  private static LunRecord recordWithMaster(
      LunMasterAssignment roles, IscsiHeadsSnapshot heads, int master) {
    LunMasterAssignment assignment =
        roles.withMaster(heads.eligible(master, ARRAY).map(IscsiHeadsSnapshot.Head::asMaster));
    return LunRecord.initial(0x3000_0000_0000_0001L).with(assignment);
  }

  private static IscsiHeadsSnapshot.Head head(int group) {
    return new IscsiHeadsSnapshot.Head(entry(group, List.of(ARRAY.toString())), true);
  }

  private static IscsiHeadRegistration entry(int group, List<String> arrays) {
    return new IscsiHeadRegistration(
        group,
        "n" + group,
        group,
        List.of("10.0.0.%d:3260".formatted(group)),
        Optional.of("10.1.0.%d:3262".formatted(group)),
        arrays,
        Map.of());
  }
}
