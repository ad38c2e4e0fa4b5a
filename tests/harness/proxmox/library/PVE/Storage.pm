# A minimal storage library for machines without Proxmox. Its functions take the arguments of
# Proxmox's, and pass them to the plug-in in the order that Proxmox does.
package PVE::Storage;

use strict;
use warnings;

use PVE::Cluster qw(cfs_register_file cfs_read_file);
use PVE::Storage::Plugin;

use constant APIVER => 17;

my $plugin = 'PVE::Storage::Custom::CurvePlugin';

cfs_register_file('storage.cfg', sub {
    my %ids;
    for (split /\n\n/, $_[1]) {
        my ($type, $id) = /^(curve): (\S+)/ or next;
        $ids{$id} = { type => $type, /^\t(\S+) (.*)$/mg };
    }
    return { ids => \%ids };
});

sub config { return cfs_read_file('storage.cfg') }

# Returns the storage's settings, its id, and the disk's name.
sub disk {
    my ($config, $volid) = @_;
    my ($id, $volname) = split /:/, $volid, 2;
    return ($config->{ids}{$id}, $id, $volname);
}

# The same with the id first, which the calls that activate the storage have.
sub active {
    my ($scfg, $id, $volname) = disk(@_);
    $plugin->activate_storage($id, $scfg);
    return ($id, $scfg, $volname);
}

for my $name (qw(size_info resize snapshot snapshot_delete snapshot_rollback rollback_is_possible)) {
    my $method = "volume_$name";
    no strict 'refs';
    *$method = sub { $plugin->$method(disk(shift, shift), @_) };
}

sub volume_has_feature {
    my ($scfg, $id, $volname) = disk(@_[0, 2]);
    return $plugin->volume_has_feature($scfg, $_[1], $id, $volname, $_[3]);
}

sub path { return $plugin->path((disk(@_))[0, 2, 1], $_[2]) }

sub vdisk_alloc {
    my ($id, $scfg) = active(shift, shift);
    return "$id:" . $plugin->alloc_image($id, $scfg, @_);
}

sub vdisk_clone {
    my ($id, $scfg, $volname) = active(shift, shift);
    return "$id:" . $plugin->clone_image($scfg, $id, $volname, @_);
}

sub rename_volume {
    my ($id, $scfg, $volname) = active(shift, shift);
    return $plugin->rename_volume($scfg, $id, $volname, @_);
}

sub vdisk_create_base { return (disk(@_))[1] . ':' . $plugin->create_base(active(@_)) }

sub vdisk_free { return $plugin->free_image(active(@_)) }

sub vdisk_list {
    my ($id, $scfg) = active(shift, shift);
    return { $id => $plugin->list_images($id, $scfg, @_) };
}

sub activate_volumes { $plugin->activate_volume(active($_[0], $_), $_[2]) for @{ $_[1] } }

sub deactivate_volumes { $plugin->deactivate_volume((disk($_[0], $_))[1, 0, 2], $_[2]) for @{ $_[1] } }

sub storage_info {
    my ($config) = @_;
    my %info;
    for my $id (keys %{ $config->{ids} }) {
        my @status = eval { $plugin->status(active($config, $id)) } or warn $@;
        @{ $info{$id} }{qw(total avail used active)} = @status ? @status : (0) x 4;
        $info{$id}{shared} = grep { $_ eq $plugin->type } @PVE::Storage::Plugin::SHARED_STORAGE;
    }
    return \%info;
}

1;
