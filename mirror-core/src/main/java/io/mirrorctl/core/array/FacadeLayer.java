package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.integrity.IntegrityLayer;
import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.management.AutomaticReAdd;
import io.mirrorctl.core.array.internal.management.DamageCheck;
import io.mirrorctl.core.array.internal.management.ManagementLayer;
import io.mirrorctl.core.array.internal.management.RemovalGuard;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.MemberLayer;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;
import io.mirrorctl.core.array.internal.sync.SyncLayer;

/** The interfaces that {@link MirrorArray} returns for copying, comparing and changing members. */
record FacadeLayer(SyncWork sync, Scrubbing scrubbing, Members disks, AutomaticReAdd reAdd) {

  static FacadeLayer create(
      ArrayContext context,
      MemberLayer member,
      MembershipLayer membership,
      IoLayer io,
      IoLayer.Reads reads,
      MetadataLayer metadata,
      IntegrityLayer integrity,
      SyncLayer sync,
      ManagementLayer management,
      ArrayControl control) {
    MemberSetManager members = membership.members();
    DiskWatchdog watchdog = member.watchdog();
    MemberIoQuiesceGate gate = membership.gate();
    var syncWork =
        new SyncWork(
            member.maxSectorSize(),
            members,
            membership.resyncCoordinator(),
            io.writes(),
            metadata.bitmap(),
            metadata.storage(),
            context.cluster(),
            sync.copier(),
            integrity.checksums());
    var scrubbing =
        new Scrubbing(
            reads.policy(),
            member.maxSectorSize(),
            members,
            io.rangeLock(),
            io.writes(),
            metadata.bitmap(),
            integrity.copyReader(),
            reads.badBlocks(),
            integrity.checksums(),
            integrity.interceptor());
    var damage = new DamageCheck(metadata.bitmap(), integrity.checksums().damage());
    var disks =
        new Members(
            context.access(),
            member.maxSectorSize(),
            members,
            io.rangeLock(),
            membership.resyncCoordinator(),
            membership.commandLock(),
            watchdog,
            metadata.identityMonitor(),
            context.cluster(),
            context.env(),
            membership.removedDisks(),
            control,
            management,
            new RemovalGuard(context.name(), damage));
    var reAdd =
        new AutomaticReAdd(
            context.name(),
            members,
            disks.reAddCommands(),
            management.recordUpdater(),
            damage,
            context.cluster(),
            () -> watchdog.isClosing() || gate.isClosed(),
            context.env());
    return new FacadeLayer(syncWork, scrubbing, disks, reAdd);
  }
}
