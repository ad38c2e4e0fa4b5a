# The part of Proxmox's base class that the plug-in relies on.
package PVE::Storage::Plugin;

use strict;
use warnings;

our @SHARED_STORAGE;

sub register { }

sub init { }

sub find_free_diskname {
    my ($class, $storeid, $scfg, $vmid) = @_;
    my @disks = @{ $class->list_images($storeid, $scfg, $vmid) };
    my %is_taken = map { $_->{volid} =~ /-disk-(\d+)$/ ? ($1 => 1) : () } @disks;
    my $number = 0;
    $number++ while $is_taken{$number};
    return "vm-$vmid-disk-$number";
}

1;
