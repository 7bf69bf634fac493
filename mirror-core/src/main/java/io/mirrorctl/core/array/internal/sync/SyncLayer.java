package io.mirrorctl.core.array.internal.sync;

import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.member.MemberLayer;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;

/** The component that all resyncs and rebuilds of an array use to copy data. */
public record SyncLayer(ResyncRangeCopier copier) {

  public static SyncLayer create(
      ArrayContext context,
      MemberLayer member,
      MembershipLayer membership,
      IoLayer io,
      IoLayer.Reads reads,
      MetadataLayer metadata,
      ArrayChecksumManager checksums) {
    return new SyncLayer(
        new ResyncRangeCopier(
            reads.policy(),
            member.maxSectorSize(),
            membership.members(),
            membership.gate(),
            io.rangeLock(),
            io.writes(),
            metadata.areas(),
            context.cluster(),
            context.env(),
            reads.repair(),
            checksums));
  }
}
