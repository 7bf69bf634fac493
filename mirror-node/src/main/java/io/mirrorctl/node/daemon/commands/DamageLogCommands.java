package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.DamageRecord;
import io.mirrorctl.core.resync.ScrubReport;
import io.mirrorctl.node.daemon.ConsistencyCheckResult;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.DamageReport.Kind;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.RepairResult;
import io.mirrorctl.node.daemon.ScrubResult;
import io.mirrorctl.node.daemon.arrays.OverwrittenCopyFileStore;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.control.ControlServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.stream.Stream;

/**
 * Serves the requests that use an array's damage log.
 *
 * <p>Threading: any thread.
 */
record DamageLogCommands(
    NodeConfig config, RunningArrayRegistry arrays, SyncWaitRequestHandler waits) {
  ConsistencyCheckResult check(NodeRequest.Check request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    RunningArray array = arrays.find(request.array());
    long position = array.mirror().scrubbing().resumePosition();
    long from = request.restart() ? 0 : position;
    Scrubbing.Correction correction =
        request.mend() ? new Scrubbing.Correction.Mend() : new Scrubbing.Correction.Off();
    ScrubResult found =
        waits.awaitScrub(array, array.sync().scrubFrom(from, correction), correction, listener);
    // Save the damage log only after a complete check. An incomplete check may mean that the array
    // is stopping, and stopping saves the log too.
    if (found.complete()) {
      array.mirror().damage().save();
    }
    return new ConsistencyCheckResult(found, from * SectorRange.SECTOR_BYTES, report(array));
  }

  ConsistencyCheckResult convert(
      NodeRequest.ConvertChecksums request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    var conversion = arrays.find(request.array()).mirror().checksums().beginConversion();
    ConsistencyCheckResult result =
        check(new NodeRequest.Check(request.array(), true, true), listener);
    if (result.found().complete()) {
      conversion.finish();
    }
    return result;
  }

  RepairResult repair(NodeRequest.Repair request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    RunningArray array = arrays.find(request.array());
    Scrubbing.Correction correction = correction(request);
    ScrubReport done = waits.awaitReport(array, array.sync().scrub(correction), listener);
    if (done.complete()) {
      array.mirror().damage().save();
    }
    return new RepairResult(
        SyncWaitRequestHandler.result(done, correction),
        done.repairedSectors() * SectorRange.SECTOR_BYTES,
        done.undecidedSectors() * SectorRange.SECTOR_BYTES,
        done.acceptedSectors() * SectorRange.SECTOR_BYTES,
        report(array));
  }

  private static Scrubbing.Correction correction(NodeRequest.Repair request) {
    if (request.accept()) {
      return new Scrubbing.Correction.Accept(request.from(), request.force());
    }
    if (request.from().isEmpty()) {
      return new Scrubbing.Correction.Repair();
    }
    return request.force()
        ? new Scrubbing.Correction.FromDisk(request.from().get())
        : new Scrubbing.Correction.FromDiskUnlessRefuted(request.from().get());
  }

  /**
   * Serves a command that evaluates {@code --force} itself, and that takes every result to mean
   * that the members are now equal and undamaged.
   */
  ScrubResult repairForEarlierCommand(NodeRequest.Scrub request, ControlServer.Listener listener)
      throws IOException, InterruptedException {
    Optional<String> from = request.from();
    RepairResult result =
        repair(new NodeRequest.Repair(request.array(), from, false, from.isPresent()), listener);
    Optional<String> remainder = result.describeRemainder(request.array(), from);
    if (remainder.isPresent()) {
      throw ArrayException.refused(remainder.get());
    }
    return result.found();
  }

  DamageReport damage(NodeRequest.Damage request) throws IOException {
    RunningArray array = arrays.find(request.array());
    if (request.acknowledge()) {
      acknowledge(array);
    } else {
      array.mirror().damage().refresh();
    }
    return report(array);
  }

  private void acknowledge(RunningArray array) throws IOException {
    if (array.mirror().isReadOnly()) {
      throw ArrayException.failed(
          array.name() + " was assembled read-only; stop it and assemble it without --readonly");
    }
    array.mirror().damage().acknowledge();
    Optional<Path> directory = OverwrittenCopyFileStore.directory(config, array);
    if (directory.isPresent()) {
      OverwrittenCopyFileStore.delete(directory.get());
    }
  }

  private DamageReport report(RunningArray array) {
    DamageRecord findings = array.mirror().damage().findings();
    Map<String, Long> wrongBlocks = new TreeMap<>();
    for (ArrayStatus.MemberStatus member : array.status().members()) {
      wrongBlocks.put(member.disk(), findings.wrongBlocks().getOrDefault(member.deviceUuid(), 0L));
    }
    return new DamageReport(
        Stream.of(
                entries(Kind.DAMAGED, findings.damaged()),
                entries(Kind.DIFFERING, findings.differing()),
                entries(Kind.UNCERTAIN, findings.uncertain()))
            .flatMap(entries -> entries)
            .sorted(Comparator.comparingLong(DamageReport.Entry::firstSector))
            .toList(),
        wrongBlocks,
        findings.checkPosition() * SectorRange.SECTOR_BYTES,
        OverwrittenCopyFileStore.directory(config, array)
            .filter(Files::isDirectory)
            .map(Path::toString));
  }

  private static Stream<DamageReport.Entry> entries(Kind kind, BadBlockLog sectors) {
    return sectors.ranges().stream()
        .map(range -> new DamageReport.Entry(kind, range.start(), range.end() - 1));
  }
}
