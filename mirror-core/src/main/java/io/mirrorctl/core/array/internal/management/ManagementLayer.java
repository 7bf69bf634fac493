package io.mirrorctl.core.array.internal.management;

import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.atomic.RedoAreaReservation;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.member.MemberLayer;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;

/** The components that add disks, re-add former members and resize an array. */
public record ManagementLayer(
    NewMemberDiskInitializer diskInitializer,
    ReAddEligibility reAddEligibility,
    ArrayResizer resizer,
    DiskFailureRecordUpdater recordUpdater) {

  public static ManagementLayer create(
      ArrayContext context,
      MemberLayer member,
      MembershipLayer membership,
      IoLayer io,
      MetadataLayer metadata,
      AssemblyPlan plan,
      ArrayChecksumManager checksums,
      RedoAreaReservation redo) {
    ClusterPort cluster = context.cluster();
    MemberSetManager members = membership.members();
    var diskInitializer =
        new NewMemberDiskInitializer(
            context,
            member.sectorSize(),
            member.maxSectorSize(),
            members,
            membership.resyncCoordinator(),
            metadata.bitmap(),
            metadata.storage(),
            metadata.areas(),
            member.watchdog(),
            metadata.identityMonitor(),
            checksums,
            plan.missingNumbers());
    var resizer =
        new ArrayResizer(
            context.access(),
            context.kind(),
            member.maxSectorSize(),
            members,
            io.rangeLock(),
            membership.resyncCoordinator(),
            metadata.bitmap(),
            metadata.storage(),
            metadata.superblocks(),
            cluster,
            checksums,
            redo,
            context.env().io());
    var recordUpdater =
        new DiskFailureRecordUpdater(
            members,
            plan.missingNumbers(),
            cluster.otherSlots().isEmpty(),
            context.options().run() && context.options().force());
    return new ManagementLayer(
        diskInitializer,
        new ReAddEligibility(context.uuid(), members, cluster, diskInitializer),
        resizer,
        recordUpdater);
  }
}
